// The contender in Go. The script `run` describes what it prints.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/exec"
	"time"

	"examples/fenced"
)

func main() {
	for {
		if err := fenced.WithLock(context.Background(), "job", lead); err != nil {
			log.Fatal(err)
		}
	}
}

func lead(ctx context.Context, lock fenced.Lock) error {
	fmt.Println("began", lock.Fence, time.Now().UnixMilli())
	for ctx.Err() == nil && time.Now().Before(lock.Deadline()) {
		step := exec.Command("./step", fmt.Sprint(lock.Fence))
		step.Stdout, step.Stderr = os.Stdout, os.Stderr
		if step.Run() != nil {
			break
		}
	}
	fmt.Println("ended", lock.Fence, min(time.Now().UnixMilli(), lock.Deadline().UnixMilli()))
	return nil
}
