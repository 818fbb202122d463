// Increments a counter under a lock: `go run -C examples/go ./lock`.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"strconv"

	"examples/fenced"
)

func main() {
	if err := fenced.WithLock(context.Background(), "example/lock", increment); err != nil {
		log.Fatal(err)
	}
}

func increment(ctx context.Context, lock fenced.Lock) error {
	value, err := fenced.Get(ctx, "example/count")
	if err != nil {
		return err
	}
	count, err := strconv.Atoi(cmp.Or(value, "0"))
	if err != nil {
		return err
	}
	// If the lock has passed on since the read, the server refuses this write.
	if err := lock.Put(ctx, "example/count", strconv.Itoa(count+1)); err != nil {
		return err
	}
	fmt.Println("counted to", count+1, "under fence", lock.Fence)
	return nil
}
