// A gRPC client for `tests/run xds`. For each line `TARGET METHOD COUNT [HEADER=VALUE]` of its input, it makes the calls,
// and prints a line with the response or the error of each. Messages are raw bytes, and a target keeps its channel.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	_ "google.golang.org/grpc/xds"
)

type rawCodec struct{}

func (rawCodec) Name() string { return "proto" }

func (rawCodec) Marshal(any) ([]byte, error) { return nil, nil }

func (rawCodec) Unmarshal(data []byte, message any) error {
	*message.(*string) = string(data)
	return nil
}

func call(channel *grpc.ClientConn, method string, headers []string) string {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	for _, header := range headers {
		name, value, _ := strings.Cut(header, "=")
		ctx = metadata.AppendToOutgoingContext(ctx, name, value)
	}
	var response string
	if err := channel.Invoke(ctx, method, "", &response, grpc.ForceCodec(rawCodec{})); err != nil {
		log.Print(err)
		return fmt.Sprintf("error-%d", status.Code(err))
	}
	return response
}

func main() {
	channels := map[string]*grpc.ClientConn{}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words := strings.Fields(input.Text())
		target, method := words[0], words[1]
		count, err := strconv.Atoi(words[2])
		if err != nil {
			log.Fatal(err)
		}
		if channels[target] == nil {
			channels[target], err = grpc.NewClient(target, grpc.WithTransportCredentials(insecure.NewCredentials()))
			if err != nil {
				log.Fatal(err)
			}
		}
		responses := make([]string, count)
		for i := range responses {
			responses[i] = call(channels[target], method, words[3:])
		}
		fmt.Println(strings.Join(responses, " "))
	}
}
