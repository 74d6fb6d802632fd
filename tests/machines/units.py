"""The units that are installed without `setup`: that of the package in an upgrade, and the sandboxed ones."""

from pathlib import Path

from fleet import (
    CLIENT_SETUP,
    NAMES,
    SERVER_SETUP,
    WITH_RULE,
    WITH_TOKEN,
    await_healthy,
    await_output,
    await_service,
    hand_out_secrets,
    new_fleet,
    package_of,
    process_of,
    released_package,
)
from hosts import until
from pages import ROOT, check

JOIN = 'retry_join = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]\n'
# The files of a cluster that was set up by hand.
OLD_SERVER = JOIN + """data_dir = "/opt/consul"
server = true
bootstrap_expect = 3
secure_join { secret_file = "/etc/consul.d/cluster.secret" }
"""
OLD_CLIENT = JOIN + """data_dir = "/opt/consul"
secure_join { token_file = "/etc/consul.d/web.token" }
services { name = "web", port = 80 }
"""


def upgrade(program: Path) -> None:
    old = released_package()
    with new_fleet(program) as fleet:
        *servers, client = hosts = [fleet.network.boot(name, f"10.0.0.{number}") for number, name in enumerate(NAMES, 1)]
        for host in hosts:
            fleet.install_package(host, old)
        hand_out_secrets(servers, [client])
        for host in hosts:
            host.write("/etc/consul.d/consul.hcl", OLD_CLIENT if host is client else OLD_SERVER)
            files = "web.token" if host is client else "cluster.secret web.hcl"
            host.run(f"install -o consul -g consul -m 600 {files} /etc/consul.d/; systemctl enable --now quorate")
        await_service(client)
        await_healthy(servers[0], WITH_TOKEN + "quorate status")
        servers[0].run(WITH_TOKEN + "quorate kv put kept yes")

        for host in hosts:
            process, settings = process_of(host), host.read("/etc/consul.d/consul.hcl")
            if host is client:
                host.write("/etc/consul.d/refused.hcl", "no_such_setting = 1")
            # Nobody is there to answer a question of dpkg about the changed file, so one would fail this.
            fleet.install_package(host, package_of(fleet.program))
            if host is client:
                check("an upgrade that refuses the settings keeps the process", process_of(host) == process)
                host.run("rm /etc/consul.d/refused.hcl; systemctl restart quorate")
            check(f"the upgrade restarts {host.name}", process_of(host) != process and "=active" in process_of(host))
            check("and keeps its settings", host.read("/etc/consul.d/consul.hcl") == settings)
            host.run("cmp /usr/bin/quorate /proc/$(systemctl show --property=MainPID --value quorate)/exe")
            await_healthy(servers[0] if host is client else host)
        await_service(client)
        check("the data is kept", servers[0].run("quorate kv get kept") == "yes")

        for host, command in (servers[0], SERVER_SETUP + WITH_RULE), (client, CLIENT_SETUP):
            host.run("echo >/etc/consul.d/consul.hcl\n" + command)
        await_healthy(servers[0])
        await_service(client)
        check("setup takes over machines that were set up by hand", True)

        client.run("apt-get --yes purge quorate")
        check("a purge stops the agent and keeps its data", client.attempt("pgrep quorate").code == 1 and client.run("ls /opt/consul"))


def other_systems(program: Path) -> None:
    """`setup` on a read-only /usr, with what only systemd knows of the service, and before the package."""
    with new_fleet(program, packaged=False) as fleet:
        host = fleet.network.boot("server-1", "10.0.0.1")
        host.run(f"install -m700 {fleet.shared(fleet.program)} quorate; ./quorate secure-join init cluster.secret")
        host.run("mount --bind /usr /usr; mount -o remount,bind,ro /usr")
        setup = "./quorate setup -server -bootstrap-expect=1 -data-dir=/srv/data "
        host.run(setup + "-secret-file=cluster.secret")
        check("the program lies outside /usr", host.run("/opt/bin/quorate kv put kept yes"))

        host.write("/etc/consul.d/consul.env", '# caf\xe9\nLOGIN="CORP\\\\svc\ntwo"\nexport LOST=1\n'.encode("latin-1"), 0o640)
        host.write("/etc/systemd/system/quorate.service.d/own.conf", '[Service]\nSupplementaryGroups=adm\nEnvironment="FILE=/srv/the secret"\n')
        host.write("/srv/fetch", """#!/bin/sh\n[ "$LOGIN" = 'CORP\\svc\ntwo' ] && cat "$FILE"\n""", 0o755)
        host.run("install -m640 -g adm cluster.secret '/srv/the secret'; systemctl daemon-reload")
        printed = host.run(setup + """-hcl='secure_join { secret_command = ["/srv/fetch"] }'""")
        check("preflight has the unit's variables and groups", "FAILED" not in printed and "ignores line 4" in printed, printed)

        host.run("mount -o remount,bind,rw /usr; echo force-confold >/etc/dpkg/dpkg.cfg.d/keep-own-files")
        fleet.install_package(host, package_of(fleet.program))
        check("the package takes over", host.run("readlink /proc/$(pgrep quorate)/exe; ls /opt/bin") == "/usr/bin/quorate")
        host.reboot()
        await_output(host, "quorate kv get kept", "yes")


def sandboxed(program: Path) -> None:
    with new_fleet(program, packaged=False) as fleet:
        *servers, client = hosts = [fleet.network.boot(name, f"10.0.0.{number}") for number, name in enumerate(NAMES, 1)]
        for host in hosts:
            fleet.install_program(host, "/usr/bin")
        hand_out_secrets(servers, [client])
        for host in hosts:
            role, secret = ("client", "web.token") if host is client else ("server", "cluster.secret")
            lines = (ROOT / f"config/{role}.hcl").read_text().replace("#secure_join", "secure_join").splitlines(keepends=True)
            shipped = "".join(JOIN if line.startswith("retry_join") else line for line in lines)
            own = 'services { name = "web", port = 80 }\n' if host is client else host.read("web.hcl").decode()
            host.write(f"/etc/quorate/{role}.hcl", shipped + own)
            host.write("/etc/systemd/system/quorate.service", (ROOT / f"config/quorate-{role}.service").read_text())
            host.run(f"useradd --system quorate; install -o quorate -m 600 {secret} /etc/quorate; systemctl enable --now quorate")
        await_service(client)

        for host in servers[0], client:
            in_unit = "nsenter --mount --target=$(systemctl show --property=MainPID --value quorate)"
            check(f"the sandbox of {host.name} is in force", "Read-only" in host.attempt(f"{in_unit} touch /etc/probe").output)
            process = process_of(host)
            host.run("systemctl reload quorate")
            check("a reload keeps the process", process_of(host) == process)
            file = f"/etc/quorate/{'client' if host is client else 'server'}.hcl"
            host.run(f"echo 'service {{' >>{file}; ! systemctl reload quorate && sed -i '$d' {file}")
            host.run("systemctl kill --signal=KILL quorate")
            await_output(host, "sleep 1; systemctl show --property=NRestarts --value quorate", "1")
            await_ready = "systemctl show --property=StatusText --value quorate | cut -d: -f1"
            await_output(host, await_ready, "ready")
            check("systemd restarts a killed agent, and shows that it is ready", True)
        await_service(client)
        until("the client leaves", lambda: client.run("quorate leave"))
        await_output(client, "systemctl show --property=SubState --value quorate", "dead")
        check("systemd does not restart an agent that has left", True)
