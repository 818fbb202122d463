// consul-template, unmodified, updates a file from keys and healthy services.
package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/hashicorp/consul/api"
)

func template(client *api.Client) {
	dir, err := os.MkdirTemp("", "")
	must(err)
	defer os.RemoveAll(dir)
	source, written := filepath.Join(dir, "source"), filepath.Join(dir, "written")
	text := `{{ key "go/template" }}{{ range service "go-template" }} {{ .Address }}:{{ .Port }}{{ end }}`
	must(os.WriteFile(source, []byte(text), 0o600))

	put := func(value string) {
		_, err := client.KV().Put(&api.KVPair{Key: "go/template", Value: []byte(value)}, nil)
		must(err)
	}
	register := func(status string) {
		_, err := client.Catalog().Register(&api.CatalogRegistration{
			Node: "go-template", Address: "10.0.0.1",
			Service: &api.AgentService{Service: "go-template", Port: 80},
			Check:   &api.AgentCheck{Node: "go-template", Name: "alive", ServiceID: "go-template", Status: status},
		}, nil)
		must(err)
	}
	expect := func(expected string) {
		var found []byte
		for range 6000 {
			found, _ = os.ReadFile(written)
			if string(found) == expected {
				return
			}
			time.Sleep(10 * time.Millisecond)
		}
		check(false, "a file that should say "+expected, string(found))
	}

	put("one")
	register(api.HealthPassing)
	program := exec.Command("consul-template", "-template="+source+":"+written)
	must(program.Start())
	expect("one 10.0.0.1:80")
	put("two")
	expect("two 10.0.0.1:80")
	register(api.HealthCritical)
	expect("two")
	must(program.Process.Kill())
	_ = program.Wait()
	_, err = client.Catalog().Deregister(&api.CatalogDeregistration{Node: "go-template"}, nil)
	must(err)
}
