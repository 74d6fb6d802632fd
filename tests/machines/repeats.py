"""What `setup` does on a machine that is in use: repeats, changes and refusals."""

import shutil
from pathlib import Path

from fleet import (
    ADMIT,
    CLIENT_SETUP,
    SERVER_SETUP,
    WITH_RULE,
    WRITE_RULE,
    await_healthy,
    await_output,
    await_service,
    deploy,
    hand_out_secrets,
    new_fleet,
    process_of,
)
from hosts import Failed, Host, until
from pages import block, check

UNCHANGED = "Nothing changed."
# Consul's own unit, without the wait for its first join.
CONSUL_UNIT = """[Service]
User=consul
ExecStart=/usr/bin/consul agent -config-dir=/etc/consul.d
Restart=on-failure

[Install]
WantedBy=multi-user.target
"""


def consul_program() -> Path:
    if found := shutil.which("consul"):
        return Path(found).resolve()
    raise Failed("this scenario needs `consul` on the PATH")


def state_of(host: Host) -> str:
    """Everything that `setup` may change: files with their owners and times, users, and the agent's process."""
    places = "/etc/consul.d /etc/systemd/system /usr/local/bin /etc/passwd /etc/group"
    files = host.attempt(f"find {places} ! -type d -printf '%p %u:%g %m %s %T@\\n' | sort; ls -d /etc/consul.d /opt/consul")
    return files.output + process_of(host)


def refuses(host: Host, what: str, command: str, reason: str) -> None:
    before = state_of(host)
    result = host.attempt(command)
    check(f"setup refuses {what}", result.code == 1 and reason.lower() in result.output.lower(), result)
    check("and changes nothing", state_of(host) == before, f"{before}\n\n{state_of(host)}")


def changes(program: Path) -> None:
    with new_fleet(program) as fleet:
        hosts = fleet.boot_four()
        server, client = hosts[0], hosts[3]
        deploy(hosts)

        files = server.run("cat cluster.secret\n" + ADMIT)
        server.run(block("deploy.md", "secure-join init"))
        check("`init` and `admit` can be repeated", server.run("cat cluster.secret\n" + ADMIT) == files)
        for host, command in (server, SERVER_SETUP), (client, CLIENT_SETUP):
            before = state_of(host)
            printed = host.run(command)
            check(f"a repeat on {host.name} changes nothing", UNCHANGED in printed and state_of(host) == before, printed)

        mounts = server.run("systemctl show --property=RequiresMountsFor quorate")
        check("the service waits for the disk of its data", "/opt/consul" in mounts, mounts)

        before, process = state_of(client), process_of(client)
        other_port = CLIENT_SETUP.replace("port = 80", "port = 81")
        printed = client.run(other_port + " -dry-run")
        check("a dry run shows a change without making it", UNCHANGED not in printed and state_of(client) == before, printed)
        printed = client.run(other_port)
        await_output(client, "dig +short @127.0.0.1 -p 8600 web.service.consul SRV | cut -d' ' -f3", "81")
        check("a changed service only reloads", UNCHANGED not in printed and process_of(client) == process, printed)

        printed = client.run(other_port + " -dns-port=8601")
        await_output(client, "dig +short @127.0.0.1 -p 8601 web.service.consul", client.address)
        check("a changed port restarts", UNCHANGED not in printed and process_of(client) != process, printed)
        client.run(CLIENT_SETUP)
        await_service(client)
        client.run("systemctl stop quorate")
        check("a repeat starts a stopped agent", UNCHANGED not in client.run(CLIENT_SETUP))
        await_service(client)

        refuses(server, "a misspelt setting", SERVER_SETUP + " -hcl='log_levle = \"debug\"'", "log_levle")
        server.run("mkdir other; cd other; quorate secure-join init cluster.secret")
        refuses(server, "another cluster's secret", "cd other; " + SERVER_SETUP, "secret")
        await_healthy(server)
        check("the old file still works", server.run("quorate kv put a 1"))


def bad_days(program: Path) -> None:
    """`setup` leaves no working machine worse, and `-remove` loses nothing."""
    with new_fleet(program) as fleet:
        *servers, client = hosts = fleet.boot_four()
        first, second, third = servers
        refuses(first, "an open server", "sudo quorate setup -server -bootstrap-expect=1", "-insecure")
        deploy(hosts)
        first.run("quorate kv put kept yes")
        first.run(WRITE_RULE.replace("-group=web", "-group=db") + "\n" + SERVER_SETUP + WITH_RULE)
        refuses(first, "to forget a rule", SERVER_SETUP, "-drop=rule:db")
        first.run(SERVER_SETUP + " -drop=rule:db")

        first.run("mkdir other; cd other\n" + block("deploy.md", "secure-join init") + WRITE_RULE)
        client.run("mkdir other")
        first.copy_to(client, "other/web.token")
        refuses(client, "another cluster's token", "cd other; " + CLIENT_SETUP, "a check has failed")

        own = third.read("/etc/consul.d/zz-setup.hcl")
        result = third.attempt(SERVER_SETUP + " -resolver -hcl='serf_lan_allowed_cidrs = [\"10.0.0.3/32\"]'")
        check("a change that cuts a server off is undone", result.code == 1 and "is ready again" in result.output, result)
        check("and its file is back", third.read("/etc/consul.d/zz-setup.hcl") == own)
        check("and its names are routed as before", third.attempt("systemctl cat quorate-dns").code != 0)

        result = client.attempt(CLIENT_SETUP + " -hcl='services { name = \"db\" }'")
        check("a refused service fails, with the remedy", result.code == 2 and "-service=db" in result.output, result)
        client.run(CLIENT_SETUP)

        client.write("/etc/systemd/system/broken.service", "[Service]\nType=oneshot\nExecStart=false\n")
        client.write("/etc/systemd/system/quorate.service.d/needs.conf", "[Unit]\nRequires=broken.service\nAfter=broken.service\n")
        result = client.attempt("systemctl daemon-reload; systemctl stop quorate\n" + CLIENT_SETUP)
        check("a failed dependency is named", result.code == 1 and "broken.service" in result.output, result)
        client.run("rm /etc/systemd/system/quorate.service.d/needs.conf; systemctl daemon-reload\n" + CLIENT_SETUP)

        await_healthy(first)
        third.run(block("storage.md", "quorate reset"))
        until("the server votes again", lambda: third.run("curl -fsS 127.0.0.1:8500/v1/status/ready"))
        await_healthy(first)
        check("a server returns after a reset", True)

        remove = block("setup.md", "setup -remove").strip()
        second.run("systemctl kill --signal=STOP quorate")
        refuses(third, "to remove the quorum", remove, "nothing")
        second.run("systemctl kill --signal=CONT quorate")
        await_healthy(first)
        for host in client, third, second:
            host.run(remove)
        check("the last server has the data", first.run("quorate kv get kept") == "yes")
        refuses(first, "to remove the last copy", remove, "-drop=data")
        first.run(remove + " -drop=data")
        for host in hosts:
            left = host.run("find /opt/consul /etc/consul.d -mindepth 1 ! -name consul.hcl ! -name consul.env; ip -br link | grep consul || true")
            check(f"{host.name} keeps no credentials or data", left == "" and host.attempt("pgrep quorate").code == 1, left)
        check("a removal can be repeated", UNCHANGED in client.run(remove))


def bad_input(program: Path) -> None:
    with new_fleet(program, packaged=False) as fleet:
        host = fleet.boot("server-1", "10.0.0.1")
        refuses(host, "a secret file that is missing", SERVER_SETUP, "cluster.secret")
        check("and creates none", host.attempt("test -e cluster.secret").code == 1)
        host.write("cluster.secret", "no secret")
        refuses(host, "a file that is no secret file", SERVER_SETUP, "secret")
        host.run("rm cluster.secret")
        hand_out_secrets([host], [])
        refuses(host, "an unknown flag", SERVER_SETUP + " -sever", "sever")
        refuses(host, "an unknown provider", SERVER_SETUP + " -retry-join=provider=awz", "awz")
        refuses(host, "an address of another machine", SERVER_SETUP + " -bind=10.0.0.9", "10.0.0.9")
        host.run("systemd-run --unit=other python3 -m http.server 8300")
        until("another program listens", lambda: host.run("ss -Hltn sport = 8300"))
        refuses(host, "a port that is in use", SERVER_SETUP, "8300")
        host.run("systemctl stop other; cp web.hcl good.hcl; echo 'services {' >>web.hcl")
        refuses(host, "a broken file", SERVER_SETUP + WITH_RULE, "web.hcl")
        host.run("mv good.hcl web.hcl")
        printed = host.run(SERVER_SETUP)
        check("with good input, the server waits for its peers", "waits for the other servers" in printed, printed)

        client = fleet.boot("web-1", "10.0.0.4")
        client.write("web.token", "no token")
        refuses(client, "a file that is no token", CLIENT_SETUP, "token")
        host.copy_to(client, "web.token")
        result = client.attempt(CLIENT_SETUP)
        check("a client without a cluster exits with 2", result.code == 2, result)


def running_consul(program: Path) -> None:
    with new_fleet(program, packaged=False) as fleet:
        host = fleet.boot("server-1", "10.0.0.1")
        hand_out_secrets([host], [])
        host.write("/etc/consul.d/consul.hcl", 'data_dir = "/opt/consul"\nserver = true\nbootstrap_expect = 1\ndisable_update_check = true\n')
        host.write("/etc/systemd/system/consul.service", CONSUL_UNIT)
        host.run(f"ln -s {fleet.network.share(consul_program(), 'consul')} /usr/bin/consul")
        host.run("useradd --system consul; install -d -o consul /opt/consul; systemctl enable --now consul")
        until("Consul serves", lambda: host.run("consul kv put owner consul"))
        pid = host.run("systemctl show --property=MainPID consul")
        refuses(host, "to take over from Consul", SERVER_SETUP, "Consul")
        # With other ports, nothing but the check for Consul keeps two agents out of one data directory.
        ports = " -http-port=9500 -dns-port=9600 -server-port=9300 -serf-lan-port=9301"
        refuses(host, "that with other ports too", SERVER_SETUP + ports, "Consul")
        check("Consul runs on", host.run("systemctl show --property=MainPID consul; consul kv get owner") == f"{pid}\nconsul")
