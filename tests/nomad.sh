#!/usr/bin/env bash
# Runs Nomad against a server that denies by default: `nomad setup consul`, and then a job whose service and template use the
# tokens of their workload identities. Then a second Nomad joins through `quorate discover`.
#
# tests/nomad.sh PATH-TO-QUORATE. `nomad` has to be on the PATH, from HashiCorp or conda-forge. Everything runs in namespaces of its
# own: the network has only loopback, the machine's cgroups are hidden, and no process outlives the script.
set -euo pipefail

if [[ -z "${QUORATE_NOMAD_INSIDE:-}" ]]; then
    command -v nomad >/dev/null || { echo "nomad is not on the PATH" >&2 && exit 1; }
    QUORATE_NOMAD_INSIDE=1 exec unshare --net --map-root-user --pid --fork --mount-proc --kill-child "$0" "$(realpath "$1")"
fi

ip link set lo up
mount -t tmpfs none /sys/fs/cgroup
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
quorate=$1
CONSUL_HTTP_TOKEN=$(cat /proc/sys/kernel/random/uuid)
export CONSUL_HTTP_TOKEN

# passes NAME COMMAND...: waits up to a minute for the command to succeed.
passes() {
    local deadline=$((SECONDS + 60))
    until "${@:2}" >last 2>&1; do
        ((SECONDS < deadline)) || { echo "FAILED: $1"; tail -n 20 last ./*.log; exit 1; }
        sleep 0.5
    done
    echo "ok: $1"
}
prints() { local text && text=$("${@:2}") && grep -qE -- "$1" <<<"$text"; }
lacks() { local text && text=$("${@:2}") && ! grep -qE -- "$1" <<<"$text"; }

"$quorate" agent -server -bootstrap -node=one -bind=127.0.0.1 -data-dir=quorate \
    -hcl="acl { enabled = true, default_policy = \"deny\", tokens { initial_management = \"$CONSUL_HTTP_TOKEN\" } }" >quorate.log 2>&1 &
passes "the server takes a key" "$quorate" kv put colour blue
create() { "$quorate" acl token create "$1" | awk '/^SecretID/ { print $2 }'; }
passes "it has an agent token" "$quorate" acl set-agent-token agent "$(create -node-identity=one:dc1)"
token=$(create -templated-policy=builtin/nomad-client)

# The allowlists keep Nomad from asking metadata services and container engines.
cat >nomad.hcl <<END
disable_update_check = true
consul {
  token = "$token"
  service_identity {
    aud = ["consul.io"]
    ttl = "1h"
  }
  task_identity {
    aud = ["consul.io"]
    ttl = "1h"
  }
}
client {
  cpu_total_compute = 1000
  options = {
    "fingerprint.allowlist" = "arch,consul,cpu,host,memory,network,nomad,signal,storage"
    "driver.allowlist"      = "raw_exec"
  }
}
END
cat >job.hcl <<END
job "web" {
  group "web" {
    service {
      name = "web"
    }
    task "web" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "cp local/rendered $folder; exec sleep 600"]
      }
      consul {}
      template {
        data        = "{{ key \"colour\" }}{{ range service \"web\" }} {{ .Name }}{{ end }}"
        destination = "local/rendered"
      }
    }
  }
}
END
# As root, Nomad would need cgroups and mounts.
TMPDIR=$folder env -u CONSUL_HTTP_TOKEN unshare --map-user=1000 --map-group=1000 nomad agent -dev -config=nomad.hcl >nomad.log 2>&1 &
passes "Nomad registers itself" prints '^nomad-client$' "$quorate" catalog services
passes "nomad setup consul" nomad setup consul -y
passes "the job is submitted" nomad job run -detach job.hcl
passes "its service is registered" prints '^web$' "$quorate" catalog services
passes "its template reads a key" prints '^blue' cat rendered
passes "its service has logged in" prints 'web \(Datacenters' "$quorate" acl token list
passes "its task has logged in" prints 'nomad-default-tasks' "$quorate" acl token list
passes "the job is stopped" nomad job stop -detach -purge web
passes "its service is gone" lacks '^web$' "$quorate" catalog services
passes "its tokens are gone" lacks 'nomad-workloads' "$quorate" acl token list
passes "nomad setup consul -destroy" nomad setup consul -destroy -y
passes "the auth method is gone" lacks 'nomad-workloads' "$quorate" acl auth-method list

# A second Nomad finds the first through our discovery. The port in the list would fail its lookup.
cat >client.hcl <<END
disable_update_check = true
name = "second"
data_dir = "$folder/second"
bind_addr = "127.0.0.2"
advertise {
  http = "127.0.0.2"
  rpc  = "127.0.0.2"
  serf = "127.0.0.2"
}
consul {
  auto_advertise   = false
  client_auto_join = false
}
client {
  enabled           = true
  network_interface = "lo"
  cpu_total_compute = 1000
  options = {
    "fingerprint.allowlist" = "arch,cpu,host,memory,network,nomad,signal,storage"
    "driver.allowlist"      = "raw_exec"
  }
  server_join {
    retry_join = ["exec=$quorate discover -no-ports provider=static addrs=127.0.0.1:8301"]
  }
}
END
env -u CONSUL_HTTP_TOKEN unshare --map-user=1000 --map-group=1000 nomad agent -config=client.hcl >second.log 2>&1 &
passes "a Nomad client joins through quorate discover" prints 'second .* ready' nomad node status
