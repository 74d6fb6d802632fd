// Command monitoring checks a dashboard against Grafana's own schema, and prints its queries as a
// file of rules, so that promtool can check them.
package main

import (
	"encoding/json"
	"log"
	"os"
	"strings"

	"github.com/grafana/grafana-foundation-sdk/go/cog/plugins"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/prometheus"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	plugins.RegisterDefaultPlugins()
	text, err := os.ReadFile(os.Args[1])
	must(err)
	var board dashboard.Dashboard
	must(board.UnmarshalJSONStrict(text))
	must(board.Validate())
	var rules []map[string]string
	for _, panel := range board.Panels {
		for _, target := range panel.Panel.Targets {
			query := strings.ReplaceAll(target.(*prometheus.Dataquery).Expr, "$__rate_interval", "1m")
			rules = append(rules, map[string]string{"record": "panel", "expr": query})
		}
	}
	must(json.NewEncoder(os.Stdout).Encode(map[string]any{"groups": []any{map[string]any{"name": "panels", "rules": rules}}}))
}
