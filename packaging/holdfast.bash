# Completion of holdfast(1) for bash.

# Names of all options: "section.name=".
_holdfast_options() {
  holdfast reference | awk '/^[a-z_]+:$/ {section = $1; sub(":", ".", section)}
    /^[a-z_]+: / {print substr($1, 1, length($1) - 1) "="}
    /^  [a-z_]+: / {print section substr($1, 1, length($1) - 1) "="}'
}

_holdfast() {
  local word=${COMP_WORDS[COMP_CWORD]} command=${COMP_WORDS[1]} words=
  if [ "${COMP_WORDS[COMP_CWORD - 1]}" = --set ]; then
    compopt -o nospace
    mapfile -t COMPREPLY < <(compgen -W "$(_holdfast_options)" -- "$word")
    return
  fi
  local access='--host --port --user --tls --cacert --check-names --cert --key'
  local settings='--port --dir --password --set'
  local source='--source-user --source-tls --source-cacert --source-check-names --source-cert --source-key'
  local commands='cli cluster init found relabel demo check health status reference version help inspect verify rescue rebalance remove upgrade import cut-over compare backup restore export'
  case $command in
    cli) words="$access --uri --scan --pattern --count --socket --pass --askpass --db --resp3 --stdin --fail --raw --no-raw --help" ;;
    cluster)
      words='--dir --base-port --coordinators --storage --gateways --shards --replicas --set --program --help'
      [ "$COMP_CWORD" -gt 2 ] || words+=' start stop status kill restart grow logs' ;;
    init)
      words='--dir --name --days --no-tls --help'
      [ "$COMP_CWORD" -gt 2 ] || words+=' group cluster add renew' ;;
    found) words="--seconds $access --help" ;;
    help) words="$commands --help" ;;
    status) words="$access --json --help" ;;
    rebalance) words="--dry-run --plan --wait $access --help" ;;
    remove) words="--forget --wait $access --help" ;;
    upgrade) words="finish $access --help" ;;
    import) words="--check --replace --db --json-as-strings --to --follow --exact --scan --trust-events --rate --exclude --timeout --master $access $source --help" ;;
    cut-over) words="--accept $access $source --help" ;;
    compare) words="$access $source --help" ;;
    backup) words="--follow --prune --renew --rate $access --help" ;;
    restore) words="--to --entry --replace --exact --shared $access --help" ;;
    export) words='--to --entry --for-valkey --no-field-expiry --help' ;;
    inspect) words='--log --records --help' ;;
    reference) words='--man --metrics --commands --help' ;;
    check | health | relabel) words="$settings --help" ;;
    demo) words='--seconds --help' ;;
    verify | rescue | version) words=--help ;;
    *) words="$settings --empty --help --version" ;;
  esac
  [ "$COMP_CWORD" -gt 1 ] || words+=" $commands"
  compopt -o default
  mapfile -t COMPREPLY < <(compgen -W "$words" -- "$word")
}
complete -F _holdfast holdfast
