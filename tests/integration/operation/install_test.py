"""What `make install` installs works away from the checkout, and a service manager is told."""
import os
import pathlib
import re
import shutil
import socket
import subprocess
import tempfile

from fixtures.harness import BINARY, ROOT, Server, check, check_equal, main


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, **options)
    check_equal(done.returncode, 0, f"{command}: {done.stdout} {done.stderr}")
    return done.stdout


def install(root):
    run("make", "--no-print-directory", "install", f"DESTDIR={root}", "PREFIX=/usr", cwd=ROOT)


def words_of_help(*command):
    """The subcommands and options that --help lists."""
    text = run(BINARY, *command, "--help").partition("Options:")[2].partition("Examples:")[0]
    return set(re.findall(r"^  (?:-\w,)?(--[\w-]+|[a-z-]+(?=  ))", text, re.M))


def completed(*words):
    """What bash offers for the last of these words."""
    script = ("compopt() { :; }; . packaging/holdfast.bash; COMP_WORDS=(\"$@\"); "
              "COMP_CWORD=$(($# - 1)); _holdfast; echo ${COMPREPLY[@]}")
    path = f"{pathlib.Path(BINARY).parent}:{os.environ['PATH']}"
    return run("bash", "-c", script, "bash", "holdfast", *words, cwd=ROOT,
               env=os.environ | {"PATH": path}).split()


def test_installed_into_an_empty_root():
    with tempfile.TemporaryDirectory() as root:
        install(root)
        program = f"{root}/usr/bin/holdfast"
        config = pathlib.Path(root, "etc/holdfast/holdfast.yaml")
        check("/var/lib/holdfast/main" in run(program, "check", config, cwd="/"), "its settings")
        unit = pathlib.Path(root, "usr/lib/systemd/system/holdfast@.service").read_text()
        check("ExecStart=/usr/bin/holdfast /etc/holdfast/%i.yaml\n" in unit, unit)
        check("StateDirectory=holdfast/%i\n" in unit and "@bin@" not in unit, unit)
        check("ExecReload=/bin/sh " in unit and "LogsDirectory=holdfast\n" in unit, unit)
        check("\nOOMPolicy=continue\n" in unit, unit)
        unit = pathlib.Path(root, "usr/lib/systemd/system/holdfast-backup@.service").read_text()
        check("EnvironmentFile=/etc/holdfast/backup-%i.env\nExecStart=/usr/bin/holdfast " in unit,
              unit)
        check("/var/log/holdfast/" in pathlib.Path(root, "etc/logrotate.d/holdfast").read_text(),
              "its log is rotated")
        config.write_text("resp: {port: 7000}\n")
        install(root)
        check_equal(config.read_text(), "resp: {port: 7000}\n", "settings after installing again")


def test_installed_elsewhere():
    with tempfile.TemporaryDirectory() as home:
        run("make", "--no-print-directory", "install", f"PREFIX={home}", cwd=ROOT)
        unit = pathlib.Path(home, "lib/systemd/system/holdfast.service").read_text()
        check(f"ExecStart={home}/bin/holdfast {home}/etc/holdfast/holdfast.yaml\n" in unit, unit)
        usage = subprocess.run([f"{home}/bin/holdfast-cluster"], capture_output=True, text=True)
        check("  holdfast-cluster start " in usage.stderr, usage.stderr)


def test_a_build_says_at_once_what_is_missing():
    with tempfile.TemporaryDirectory() as directory:
        done = subprocess.run(["make", "build", f"B={directory}/b", "LIBS=-lnosuch"], cwd=ROOT,
                              capture_output=True, text=True, timeout=60)
        check("c++" not in done.stdout, done.stdout)
        check("nosuch. On Debian `make deps` installs it" in done.stderr, done.stderr)


def test_an_installed_program_does_not_need_the_cache_of_a_fetched_compiler():
    with tempfile.TemporaryDirectory() as root:
        cache = pathlib.Path(root, "cache/holdfast/gcc-16/lib")
        cache.mkdir(parents=True)
        libraries = r"=> (\S+/(?:libstdc\+\+|libgcc_s)\.so\S+)"
        for library in re.findall(libraries, run("ldd", BINARY)):
            shutil.copy(library, cache)
        built = shutil.copy(BINARY, cache)
        run("patchelf", "--force-rpath", "--set-rpath", cache, built)
        run(ROOT / "packaging/install.sh", root, "/usr", "/etc", "/units", built)
        shutil.rmtree(cache)
        program = f"{root}/usr/bin/holdfast"
        loaded = re.findall(libraries, run("ldd", program))
        check_equal([os.path.dirname(os.path.normpath(library)) for library in loaded],
                    [f"{root}/usr/lib/holdfast"] * 2)
        check_equal(run(program, "--version"), run(BINARY, "--version"))


def refusal_to_install_gcc(scripts, **env):
    """The complaint of gcc.sh on a machine that has only these shell scripts."""
    with tempfile.TemporaryDirectory() as directory:
        tools = pathlib.Path(directory)
        for name in "bash", "rm", "uname":
            (tools / name).symlink_to(shutil.which(name))
        for name, text in scripts.items():
            (tools / name).write_text(f"#!/bin/sh\n{text}\n")
            (tools / name).chmod(0o755)
        done = subprocess.run([ROOT / "scripts/gcc.sh", "--install"], capture_output=True,
                              text=True, env={"PATH": directory, "HOME": directory} | env)
        check_equal(done.returncode, 1)
        return done.stderr


def test_an_unfit_compiler_is_refused_with_advice():
    for compiler in "echo 14", '[ "$1" = -dumpversion ] && echo 16 || echo /conda/sysroot':
        told = refusal_to_install_gcc({"g++": compiler})
        check("needs GCC 16 or later as g++" in told and "micromamba" in told, told)


def test_micromamba_is_found_by_its_variable_and_may_say_why_it_fails():
    mamba = 'case "$*" in *--quiet*) ;; *) echo no network ;; esac; exit 1'
    told = refusal_to_install_gcc({"elsewhere": mamba}, MAMBA_EXE="elsewhere")
    check("no network" in told, told)


def test_readiness_is_told():
    with tempfile.TemporaryDirectory() as directory:
        for name in (f"{directory}/notify", "\0holdfast-test-" + pathlib.Path(directory).name):
            with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
                manager.bind(name)
                manager.settimeout(10)
                with Server(env={"NOTIFY_SOCKET": name.replace("\0", "@")}):
                    check_equal(manager.recv(100), b"READY=1", repr(name))


def test_manual_and_completion_know_every_command_and_option():
    manual = (ROOT / "packaging/holdfast.1").read_text().replace("\\-", "-")
    commands = {word for word in words_of_help() if not word.startswith("-")}
    check("verify" in commands, commands)
    for command in ["", *commands]:
        wanted = words_of_help(*command.split())
        for word in wanted - {"--help", "--version"}:
            check(re.search(rf"\b{word.lstrip('-')}\b", manual), f"{word} is in no manual page")
        offered = set(completed(*command.split(), ""))
        check(wanted <= offered, f"{command}: not completed: {wanted - offered}")


def test_options_are_completed():
    check_equal(completed("x.yaml", "--set", "resp.po"), ["resp.port="])


if __name__ == "__main__":
    main(globals())
