package main

// Subscribers of xDS. The first address takes changes by HTTP, and the second serves the streams. The first path is that
// of a change, and the second is the service. A request is served when its change has reached the last stream.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
)

const (
	discoveryMethod = "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources"
	endpointsType   = "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment"
	// Lets the server read all acknowledgements before the next change.
	changePause = 100 * time.Millisecond
)

// Delivery is one state of the service on its way to the streams.
type Delivery struct {
	// The first resource that arrives. All other streams must get the same bytes.
	resource atomic.Pointer[[]byte]
	missing  atomic.Int64
	// Gets the time at which the last stream has the resource.
	complete chan time.Time
}

// Subscribers are the streams of one service.
type Subscribers struct {
	load     *Load
	delivery atomic.Pointer[Delivery]
	failures chan error
}

// prepareSubscribers returns when each stream has the service.
func prepareSubscribers(load *Load, tally *Tally) (func(context.Context), error) {
	if len(load.Addresses) != 2 || len(load.Paths) != 2 || len(load.Bodies) == 0 {
		return nil, errors.New("xds needs two addresses, two paths and a body")
	}
	subscribers := &Subscribers{load: load, failures: make(chan error, load.Clients)}
	first := subscribers.expect()
	if _, err := dialAll(load.Clients, subscribers.subscribe); err != nil {
		return nil, err
	}
	if _, err := subscribers.await(first); err != nil {
		return nil, err
	}
	time.Sleep(5 * changePause)
	return func(ctx context.Context) { subscribers.change(ctx, countEndpoints(*first.resource.Load()), tally) }, nil
}

// change fails the instances of all bodies, one at a time, and then heals them. It stops only when all are healthy again.
func (subscribers *Subscribers) change(ctx context.Context, endpoints int, tally *Tally) {
	load := subscribers.load
	writer := Connection{address: load.Addresses[0]}
	for n := 0; ctx.Err() == nil || n%(2*len(load.Bodies)) != 0; n++ {
		endpoints += cycle([]int{-1, 1}, n/len(load.Bodies))
		delivery, body, begun := subscribers.expect(), load.body(n), time.Now()
		if err := writer.call(load.Method, load.Paths[0], cycle(load.Tokens, n), body, timeout); err != nil {
			tally.record(time.Since(begun), 0, err)
			return
		}
		ended, err := subscribers.await(delivery)
		if err != nil {
			tally.record(time.Since(begun), 0, err)
			return
		}
		resource := *delivery.resource.Load()
		if found := countEndpoints(resource); found != endpoints {
			err = refuse("wrong answer", fmt.Appendf(nil, "%d endpoints, and not %d", found, endpoints))
		}
		tally.record(ended.Sub(begun), len(resource), err)
		time.Sleep(changePause)
	}
}

func (subscribers *Subscribers) expect() *Delivery {
	delivery := &Delivery{complete: make(chan time.Time, 1)}
	delivery.missing.Store(int64(subscribers.load.Clients))
	subscribers.delivery.Store(delivery)
	return delivery
}

func (subscribers *Subscribers) await(delivery *Delivery) (time.Time, error) {
	select {
	case ended := <-delivery.complete:
		return ended, nil
	case err := <-subscribers.failures:
		return time.Time{}, err
	case <-time.After(timeout):
		return time.Time{}, fmt.Errorf("%d streams lack the update: %w", delivery.missing.Load(), os.ErrDeadlineExceeded)
	}
}

// subscribe opens a stream on a connection of its own. Each comes from another address, as the clients of many hosts do.
func (subscribers *Subscribers) subscribe(n int) (grpc.ClientStream, error) {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 100, byte(n/250), byte(n%250+1))}}
	connection, err := grpc.NewClient("passthrough:///"+subscribers.load.Addresses[1],
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			return dialer.DialContext(ctx, "tcp", address)
		}))
	if err != nil {
		return nil, err
	}
	both := &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
	stream, err := connection.NewStream(context.Background(), both, discoveryMethod, grpc.ForceCodecV2(rawCodec{}))
	if err != nil {
		return nil, err
	}
	go func() { subscribers.failures <- subscribers.follow(stream, n) }()
	return stream, nil
}

// follow acknowledges each response. It compares the resource with that of the other streams, and does not decode it.
func (subscribers *Subscribers) follow(stream grpc.ClientStream, n int) error {
	subscription := slices.Concat(field(3, []byte(subscribers.load.Paths[1])), field(4, []byte(endpointsType)))
	request := slices.Concat(field(2, field(1, fmt.Appendf(nil, "client-%d", n))), subscription)
	var response []byte
	var previous *Delivery
	for {
		if err := stream.SendMsg(request); err != nil {
			return err
		}
		if err := stream.RecvMsg(&response); err != nil {
			return err
		}
		delivery, resource := subscribers.delivery.Load(), firstField(firstField(response, 2), 2)
		if delivery.resource.Load() == nil {
			delivery.resource.CompareAndSwap(nil, new(bytes.Clone(resource)))
		}
		if delivery == previous || !bytes.Equal(resource, *delivery.resource.Load()) {
			return refuse("wrong answer", []byte("a stream has a response that the others do not have"))
		}
		if delivery.missing.Add(-1) == 0 {
			delivery.complete <- time.Now()
		}
		previous = delivery
		request = slices.Concat(field(1, firstField(response, 1)), subscription, field(5, firstField(response, 5)))
	}
}

// countEndpoints counts the members of all localities of a ClusterLoadAssignment.
func countEndpoints(assignment []byte) (count int) {
	for locality := range fields(assignment, 2) {
		for range fields(locality, 2) {
			count++
		}
	}
	return count
}

func field(number protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), value)
}

// fields yields the texts or messages with this number, up to the first damaged field.
func fields(message []byte, wanted protowire.Number) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := message; len(rest) > 0; {
			number, kind, size := protowire.ConsumeField(rest)
			if size < 0 {
				return
			}
			if number == wanted && kind == protowire.BytesType {
				if value, _ := protowire.ConsumeBytes(rest[protowire.SizeTag(number):]); !yield(value) {
					return
				}
			}
			rest = rest[size:]
		}
	}
}

func firstField(message []byte, number protowire.Number) []byte {
	for value := range fields(message, number) {
		return value
	}
	return nil
}

// rawCodec passes messages on as bytes. A response replaces the previous one in its buffer.
type rawCodec struct{}

func (rawCodec) Name() string { return "proto" }

func (rawCodec) Marshal(request any) (mem.BufferSlice, error) {
	return mem.BufferSlice{mem.SliceBuffer(request.([]byte))}, nil
}

func (rawCodec) Unmarshal(data mem.BufferSlice, response any) error {
	buffer := response.(*[]byte)
	*buffer = slices.Grow((*buffer)[:0], data.Len())[:data.Len()]
	data.CopyTo(*buffer)
	return nil
}
