// Waits to be elected, leads for some time, and resigns: `go run -C examples/go ./election [-for 2s] NAME`.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"time"

	"examples/fenced"
)

var duration = flag.Duration("for", 2*time.Second, "how long to lead")

func main() {
	flag.Parse()
	if flag.NArg() != 1 {
		log.Fatal("usage: election [-for DURATION] NAME")
	}
	if err := fenced.WithLock(context.Background(), "example/leader", lead); err != nil {
		log.Fatal(err)
	}
}

func lead(ctx context.Context, lock fenced.Lock) error {
	name := flag.Arg(0)
	if err := lock.Put(ctx, "example/leader", name); err != nil {
		return err
	}
	fmt.Println(name, "leads under fence", lock.Fence)
	// Work that carries no fence must stop when the context ends.
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(*duration):
		fmt.Println(name, "resigns")
		return nil
	}
}
