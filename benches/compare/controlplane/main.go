// Controlplane serves the endpoints of one service with Envoy's reference server, go-control-plane.
//
// Its arguments are its IP address, the service, and each instance as ID=IP:PORT. It serves the aggregated discovery
// service on port 8502. On port 8500, it takes the status of a check as quorate does, and keeps it only in memory.
//
// It uses the library in its fastest ordinary way. A linear cache encodes a resource once for all streams, and the
// ordered mode waits for a stream's responses without reflection.
package main

import (
	"context"
	"encoding/json"
	"log"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpoint "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"github.com/envoyproxy/go-control-plane/pkg/cache/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"github.com/envoyproxy/go-control-plane/pkg/server/sotw/v3"
	"github.com/envoyproxy/go-control-plane/pkg/server/v3"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

type instance struct {
	id       string
	address  netip.AddrPort
	endpoint *endpoint.LbEndpoint
	failed   bool
}

type service struct {
	name      string
	cache     *cache.LinearCache
	mutex     sync.Mutex
	instances []*instance
}

func main() {
	log.SetFlags(0)
	if len(os.Args) < 4 {
		log.Fatal("usage: controlplane IP SERVICE ID=IP:PORT...")
	}
	served := &service{name: os.Args[2], cache: cache.NewLinearCache(resource.EndpointType)}
	for _, argument := range os.Args[3:] {
		served.instances = append(served.instances, parseInstance(argument))
	}
	slices.SortFunc(served.instances, func(a, b *instance) int { return a.address.Compare(b.address) })
	if err := served.publish(); err != nil {
		log.Fatal(err)
	}

	listener, err := net.Listen("tcp", net.JoinHostPort(os.Args[1], "8502"))
	if err != nil {
		log.Fatal(err)
	}
	streams := grpc.NewServer()
	xds := server.NewServer(context.Background(), served.cache, nil, sotw.WithOrderedADS())
	discovery.RegisterAggregatedDiscoveryServiceServer(streams, xds)
	go func() { log.Fatal(streams.Serve(listener)) }()

	http.HandleFunc("PUT /v1/catalog/register", served.setStatus)
	http.HandleFunc("GET /ready", func(http.ResponseWriter, *http.Request) {})
	log.Fatal(http.ListenAndServe(net.JoinHostPort(os.Args[1], "8500"), nil))
}

func parseInstance(argument string) *instance {
	id, text, _ := strings.Cut(argument, "=")
	address, err := netip.ParseAddrPort(text)
	if err != nil {
		log.Fatalf("%s is not ID=IP:PORT: %v", argument, err)
	}
	socket := &core.SocketAddress{
		Address:       address.Addr().String(),
		PortSpecifier: &core.SocketAddress_PortValue{PortValue: uint32(address.Port())},
	}
	host := &endpoint.Endpoint{Address: &core.Address{Address: &core.Address_SocketAddress{SocketAddress: socket}}}
	member := &endpoint.LbEndpoint{HostIdentifier: &endpoint.LbEndpoint_Endpoint{Endpoint: host}}
	return &instance{id: id, address: address, endpoint: member}
}

func (served *service) setStatus(response http.ResponseWriter, request *http.Request) {
	var body struct {
		Check struct{ ServiceID, Status string }
	}
	if err := json.NewDecoder(request.Body).Decode(&body); err != nil {
		http.Error(response, err.Error(), http.StatusBadRequest)
		return
	}
	served.mutex.Lock()
	defer served.mutex.Unlock()
	for _, instance := range served.instances {
		if instance.id == body.Check.ServiceID {
			instance.failed = body.Check.Status == "critical"
		}
	}
	if err := served.publish(); err != nil {
		http.Error(response, err.Error(), http.StatusInternalServerError)
	}
}

// publish sends the healthy instances in the resource that quorate makes for a gRPC client.
func (served *service) publish() error {
	healthy := make([]*endpoint.LbEndpoint, 0, len(served.instances))
	for _, instance := range served.instances {
		if !instance.failed {
			healthy = append(healthy, instance.endpoint)
		}
	}
	locality := &endpoint.LocalityLbEndpoints{
		Locality:            &core.Locality{Zone: served.name, SubZone: "weight-1"},
		LbEndpoints:         healthy,
		LoadBalancingWeight: wrapperspb.UInt32(uint32(len(healthy))),
	}
	assignment := &endpoint.ClusterLoadAssignment{ClusterName: served.name, Endpoints: []*endpoint.LocalityLbEndpoints{locality}}
	return served.cache.UpdateResource(served.name, assignment)
}
