// Debian builds Prometheus without its discovery for Consul. This program runs the same code, and writes the result to
// a file that Debian's Prometheus reads: discovery CONFIG TARGETS
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/discovery/consul"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"gopkg.in/yaml.v2"
)

type target struct {
	Targets []string       `json:"targets"`
	Labels  model.LabelSet `json:"labels"`
}

func main() {
	config, err := os.ReadFile(os.Args[1])
	check(err)
	var settings consul.SDConfig
	check(yaml.Unmarshal(config, &settings))
	discovery, err := consul.NewDiscovery(&settings, nil)
	check(err)

	updates := make(chan []*targetgroup.Group)
	go discovery.Run(context.Background(), updates)
	services := map[string]*targetgroup.Group{}
	for update := range updates {
		for _, service := range update {
			services[service.Source] = service
		}
		write(os.Args[2], services)
	}
}

func write(path string, services map[string]*targetgroup.Group) {
	targets := []target{}
	for _, service := range services {
		for _, labels := range service.Targets {
			targets = append(targets, target{[]string{string(labels[model.AddressLabel])}, service.Labels.Merge(labels)})
		}
	}
	text, err := json.Marshal(targets)
	check(err)
	check(os.WriteFile(path+".new", text, 0o644))
	check(os.Rename(path+".new", path))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
