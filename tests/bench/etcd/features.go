package main

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"log"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// DNS record types.
const typeA, typePTR, typeSRV = 1, 12, 33

// The groups of features. Each gets a new lab, and multiplies its usual sizes by scale.
var groups = map[string]func(l *lab, scale int){
	"keys": timeKeys, "locks": timeLocks, "acls": timeACLs, "catalog": timeCatalog,
	"agent": timeAgent, "snapshots": timeSnapshots,
}

// compareFeatures times each feature at its usual size and ten times that, and prints the rows with
// the worst ratio of the first program to the last one first.
func compareFeatures(programs []agent) {
	scales := []int{1, 10}
	// By row, program and scale.
	table := map[string][][2]figure{}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		if !strings.Contains(name, *only) {
			continue
		}
		for s, scale := range scales {
			for p, program := range programs {
				log.Printf("%s, %d times the usual size: %v", name, scale, program)
				l := startLab(program)
				groups[name](l, scale)
				l.stop()
				for row, found := range l.figures {
					if table[row] == nil {
						table[row] = make([][2]figure, len(programs))
					}
					table[row][p][s] = found
				}
			}
		}
	}
	worst := func(row string) float64 {
		ours, theirs := table[row][0], table[row][len(programs)-1]
		return max(ours[0].cost/theirs[0].cost, ours[1].cost/theirs[1].cost)
	}
	rows := slices.SortedFunc(maps.Keys(table), func(a, b string) int { return cmp.Compare(worst(b), worst(a)) })
	fmt.Print("| work | sizes |")
	for _, program := range programs {
		fmt.Printf(" %v |", program)
	}
	fmt.Printf(" worst ratio |\n|%s\n", strings.Repeat("---|", len(programs)+3))
	for _, row := range rows {
		fmt.Printf("| %s | %d; %d |", row, table[row][0][0].size, table[row][0][1].size)
		for _, figures := range table[row] {
			fmt.Printf(" %s; %s |", rounded(figures[0].cost), rounded(figures[1].cost))
		}
		fmt.Printf(" %.2f |\n", worst(row))
	}
}

func rounded(cost float64) string {
	if cost < 10 {
		return fmt.Sprintf("%.2g", cost)
	}
	return fmt.Sprintf("%.0f", cost)
}

// putKeys writes the keys PREFIX/0, PREFIX/1 and so on, in transactions. With a session, it locks them.
func (l *lab) putKeys(prefix string, count int, session string) {
	const batch = 50
	l.putAll(count/batch, func(n int) (string, any) { return "txn", l.operations(prefix, n*batch, batch, session) })
}

func (l *lab) operations(prefix string, first, count int, session string) (all []object) {
	for n := first; n < first+count; n++ {
		operation := object{"Verb": "set", "Key": fmt.Sprint(prefix, "/", n), "Value": []byte(l.text(100))}
		if session != "" {
			operation["Verb"], operation["Session"] = "lock", session
		}
		all = append(all, object{"KV": operation})
	}
	return all
}

func timeKeys(l *lab, scale int) {
	size := 1_000 * scale
	l.time("PUT of a key, by its bytes", size, 300, func(int) { l.call("PUT", "kv/one", l.text(size)) })
	l.time("GET of a key, by its bytes", size, 500, func(int) { l.get("kv/one") })
	l.time("transaction, by operations", 6*scale, 200, func(int) { l.call("PUT", "txn", l.operations("txn", 0, 6*scale, "")) })
	l.time("event, by its bytes", 10*scale, 100, func(int) { l.call("PUT", "event/fire/deploy", l.text(10*scale)) })

	size = 5_000 * scale
	l.putKeys("many", size, "")
	l.time("list of keys with their values", size, 5, func(int) { l.get("kv/many/?recurse") })
	l.time("list of the names of keys", size, 10, func(int) { l.get("kv/many/?keys") })
	l.time("`kv export`", size, 3, func(int) { l.run("kv", "export", "many/") })
	l.timeRestart("start with a log of keys", size, "many/0")
	l.time("`kv delete -recurse`", size, 1, func(int) { l.run("kv", "delete", "-recurse", "many/") })

	size = 300 * scale
	l.putKeys("few", size, "")
	l.writeFile("keys.json", l.run("kv", "export", "few/"))
	l.time("`kv import`", size, 1, func(int) { l.run("kv", "import", "-prefix=copy", "@keys.json") })

	size = 50 * scale
	seen := make(chan struct{}, size)
	for range size {
		watcher := must(l.agent.dial(l.client))
		defer watcher.close()
		check(watcher.watch("one", seen))
	}
	l.time("a write to watchers", size, 20, func(int) {
		// Blocking queries have to be sent again.
		time.Sleep(50 * time.Millisecond)
		l.call("PUT", "kv/one", l.text(100))
		for range size {
			<-seen
		}
	})
}

func timeLocks(l *lab, scale int) {
	await("the client's registration", func() bool { return strings.Contains(l.get("health/node/n1"), "passing") })
	create := func() string { return id(l.call("PUT", "session/create", object{"TTL": "600s"}), "ID") }
	size := 1_000 * scale
	session := create()
	l.putKeys("locked", size, session)
	l.time("renewal of a session, by its locks", size, 500, func(int) { l.call("PUT", "session/renew/"+session, "") })
	l.time("end of a session, by its locks", size, 1, func(int) { l.call("PUT", "session/destroy/"+session, "") })

	l.time("`lock -n=3`, by contenders (agents only)", 4*scale, 1, func(int) {
		var group sync.WaitGroup
		for range 4 * scale {
			contender := l.command("lock", "-n=3", "semaphore", "true")
			group.Go(func() { check(contender.Run()) })
		}
		group.Wait()
	})

	size = 100 * scale
	l.time("creation of a session", size, size, func(int) { create() })
	l.time("list of sessions", size, 50, func(int) { l.get("session/list") })
}

func timeACLs(l *lab, scale int) {
	size := 500 * scale
	l.call("PUT", "acl/policy", object{"Name": "reader", "Rules": `key_prefix "" { policy = "read" }`})
	token := func() object { return object{"Description": l.text(20), "Policies": []object{{"Name": "reader"}}} }
	l.putAll(size, func(int) (string, any) { return "acl/token", token() })
	l.time("`acl token list`", size, 3, func(int) { l.run("acl", "token", "list") })
	l.time("creation of a token, among others", size, 100, func(int) { l.call("PUT", "acl/token", token()) })

	size = 30 * scale
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	public := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: must(x509.MarshalPKIXPublicKey(key.Public()))})
	l.call("PUT", "acl/auth-method", object{"Name": "jwt", "Type": "jwt", "Config": object{
		"JWTValidationPubKeys": []string{string(public)}, "JWTSupportedAlgs": []string{"ES256"},
		"ClaimMappings": object{"sub": "team"},
	}})
	l.putAll(size, func(n int) (string, any) {
		selector := fmt.Sprintf(`value.team == "team-%d"`, n)
		return "acl/binding-rule", object{"AuthMethod": "jwt", "Selector": selector, "BindType": "service", "BindName": l.text(8)}
	})
	login := object{"AuthMethod": "jwt", "BearerToken": signJWT(key, fmt.Sprint("team-", l.random.IntN(size)))}
	// A login must not carry a token.
	anonymous := l.agent
	anonymous.token = ""
	connection := must(anonymous.dial(l.client))
	defer connection.close()
	l.time("login, by binding rules", size, 100, func(int) {
		_, _, err := connection.call("POST", "acl/login", encode(login))
		check(err)
	})
}

func signJWT(key *ecdsa.PrivateKey, subject string) string {
	part := func(content any) string { return base64.RawURLEncoding.EncodeToString([]byte(encode(content))) }
	now := time.Now().Unix()
	signed := part(object{"alg": "ES256"}) + "." + part(object{"sub": subject, "iat": now, "nbf": now - 60, "exp": now + 3600})
	digest := sha256.Sum256([]byte(signed))
	r, s, err := ecdsa.Sign(rand.Reader, key, digest[:])
	check(err)
	return signed + "." + part(string(append(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))...)))
}

func timeCatalog(l *lab, scale int) {
	size := 200 * scale
	instance := func(n int) object {
		return object{
			"Node": fmt.Sprint("node-", n), "Address": fmt.Sprintf("10.0.%d.%d", n/250, n%250+1),
			"Service": object{"Service": "web", "Port": 80, "Tags": []string{fmt.Sprint("t", n), l.text(6)}},
			"Check":   object{"Name": "web", "ServiceID": "web", "Status": "passing", "Output": l.text(60)},
		}
	}
	l.putAll(size, func(n int) (string, any) { return "catalog/register", instance(n) })
	l.call("POST", "query", object{"Name": "nearest", "Service": object{"Service": "web"}})
	someone := func() int { return l.random.IntN(size) }
	primary := fmt.Sprintf("t%d.web.service.consul", someone())
	l.time("DNS, a service", size, 100, func(int) { l.resolve("udp", "web.service.consul", typeA) })
	l.time("DNS, one tagged instance", size, 100, func(int) { l.resolve("udp", primary, typeA) })
	l.time("DNS, another tag each time", size, 100, func(int) {
		l.resolve("udp", fmt.Sprintf("t%d.web.service.consul", someone()), typeA)
	})
	l.time("DNS, SRV over TCP", size, 10, func(int) { l.resolve("tcp", "web.service.consul", typeSRV) })
	l.time("DNS, a node", size, 200, func(int) { l.resolve("udp", fmt.Sprintf("node-%d.node.consul", someone()), typeA) })
	l.time("DNS, an address", size, 50, func(int) { l.resolve("udp", "1.0.0.10.in-addr.arpa", typePTR) })
	for row, path := range map[string]string{
		"prepared query with `limit=3`": "query/nearest/execute?limit=3",
		"health of a service":           "health/service/web?passing",
		"filter with `matches`":         "health/service/web?filter=Node.Node+matches+%22-1.%24%22",
		"checks by state":               "health/state/passing",
		"`internal/ui/services`":        "internal/ui/services",
	} {
		l.time(row, size, 20, func(int) { l.get(path) })
	}
	l.time("`catalog nodes`", size, 5, func(int) { l.run("catalog", "nodes") })
	l.time("`catalog services -tags`", size, 5, func(int) { l.run("catalog", "services", "-tags") })
	l.time("registration in the catalog", size, 200, func(int) { l.call("PUT", "catalog/register", instance(someone())) })
	l.time("DNS, a service after each change", size, 50, func(int) {
		l.call("PUT", "catalog/register", instance(someone()))
		l.resolve("udp", "web.service.consul", typeA)
	})
}

func timeAgent(l *lab, scale int) {
	size := 200 * scale
	folder := l.client + ".d"
	reload := func(count int) {
		l.run("reload")
		await("the sync", func() bool { return strings.Count(l.get("catalog/services"), `"svc-`) == count })
	}
	for n := range size {
		probe := object{"ttl": "1h", "status": "passing"}
		if n%10 == 1 {
			probe = object{"alias_service": fmt.Sprint("svc-", n-1)}
		}
		service := object{"name": fmt.Sprint("svc-", n), "tags": []string{l.text(6)}, "check": probe}
		l.writeFile(fmt.Sprintf("%s/%d.json", folder, n), object{"service": service})
	}
	l.time("reload that adds files", size, 1, func(int) { reload(size) })
	l.time("reload without changes", size, 1, func(int) { reload(size) })
	someone := func() string { return fmt.Sprint("svc-", l.random.IntN(size/10)*10) }
	l.time("`agent/health/service/id`", size, 500, func(int) { l.get("agent/health/service/id/" + someone()) })
	l.time("`agent/services`", size, 20, func(int) { l.get("agent/services") })
	l.time("report of a TTL check", size, 200, func(int) { l.call("PUT", "agent/check/pass/service:"+someone(), "") })
	l.time("registration and deregistration at an agent", size, 20, func(int) {
		name := l.text(8)
		l.call("PUT", "agent/service/register", object{"Name": name, "Check": object{"TTL": "1h"}})
		l.call("PUT", "agent/service/deregister/"+name, "")
	})
	l.time("`members`", size, 5, func(int) { l.run("members") })
	for _, file := range must(filepath.Glob(filepath.Join(l.dir, folder, "*"))) {
		check(os.Remove(file))
	}
	l.time("reload that removes files", size, 1, func(int) { reload(0) })
}

func timeSnapshots(l *lab, scale int) {
	size := 30 * scale
	l.putAll(size*10, func(n int) (string, any) { return fmt.Sprint("kv/large/", n), l.text(100_000) })
	// Through a client of Consul, the end of a snapshot is sometimes lost.
	l.time("`snapshot save` at the server, by MB", size, 1, func(int) { l.run("snapshot", "save", "-http-addr="+l.server+":8500", "saved.snap") })
	l.time("`snapshot inspect`, by MB", size, 1, func(int) { l.run("snapshot", "inspect", "saved.snap") })
	l.time("`snapshot restore`, by MB", size, 1, func(int) { l.run("snapshot", "restore", "saved.snap") })
	l.timeRestart("start after that restore", size, "large/0")
}
