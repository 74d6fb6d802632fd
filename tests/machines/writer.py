"""A program on a machine that writes numbered keys through the agent there."""

from hosts import Host

LOG = "var/log/written"
# Notes each key whose write was acknowledged.
WRITER = """
import http.client, itertools, sys, time, urllib.request
for number in itertools.count():
    key = f"written/{sys.argv[1]}/{number}"
    try:
        request = urllib.request.Request(f"http://127.0.0.1:8500/v1/kv/{key}", b"", {"X-Consul-Token": sys.argv[2]}, method="PUT")
        if urllib.request.urlopen(request, timeout=10).read().strip() == b"true":
            print(key, flush=True)
    except (OSError, http.client.HTTPException):
        pass
    time.sleep(0.2)
"""


def start_writer(host: Host, token: str) -> None:
    host.write("/writer.py", WRITER)
    host.run(f"touch /{LOG}; systemd-run --quiet --property=StandardOutput=append:/{LOG} python3 /writer.py {host.name} {token}")


def written_by(host: Host) -> set[str]:
    """The acknowledged keys, also if the machine is off. The last line may be unfinished."""
    return set((host.folder / "disk" / LOG).read_text().split("\n")[:-1])
