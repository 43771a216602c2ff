"""Arguments that could mean two things are refused before anything is written or deleted."""
import pytest
from fixtures.backups import holdfast
from fixtures.harness import Server, check, check_equal, main


@pytest.fixture(scope="module", name="port")
def port_of_a_server():
    with Server() as server:
        yield server.port


@pytest.mark.parametrize("words", [("--prune", 30), ("--renew", 24), ("--rate", 64000)])
def test_a_quantity_needs_a_unit(port, tmp_path, words):
    told = holdfast("backup", tmp_path / "b", "--port", port, *words, status=64)
    check(f'{words[0]}: "{words[1]}" needs a unit' in told, told)
    check_equal(list(tmp_path.iterdir()), [])


def test_other_tools_need_units_too(port, tmp_path):
    for words in (["import", f"redis://127.0.0.1:{port}", "--port", port, "--rate", 64000],
                  ["init", "group", "127.0.0.1", "127.0.0.2", "127.0.0.3", "--memory", 4096]):
        check("needs a unit" in holdfast(*words, cwd=tmp_path, status=64), words)


def test_a_remote_place_is_not_taken_for_a_directory(port, tmp_path):
    for place, spelling in (("s3:bucket/nightly", "s3://bucket/nightly"),
                            ("S3:/bucket", "s3://bucket"),
                            ("offsite:live", "rclone:REMOTE:PATH"),
                            *[(place, "s3://BUCKET/PATH") for place in (
                                "store1:9000/bucket", "me@host:/dir", "host:", "[::1]:/d")]):
        told = holdfast("backup", place, "--port", port, cwd=tmp_path, status=64)
        check(spelling in told and f"./{place}" in told, told)
    check_equal(list(tmp_path.iterdir()), [])
    for place in "./s3:bucket", "2027-01-08T03:30:00+01:00":
        told = holdfast("backup", place, "--port", port, "--prune", "30d", "--rate", 0,
                        cwd=tmp_path)
        check("--prune will delete what is needed only to restore moments before 20" in told, told)
    told = holdfast("export", "./s3:bucket", "host:all.rdb", cwd=tmp_path, status=64)
    check("./host:all.rdb" in told, told)


if __name__ == "__main__":
    main(globals())
