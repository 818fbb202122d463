// A gRPC client for `tests/run xds`. It reads and prints the same lines as client.go.

import io.grpc.*;
import io.grpc.stub.ClientCalls;
import io.grpc.stub.MetadataUtils;

final Map<String, ManagedChannel> channels = new HashMap<>();

static class RawMarshaller implements MethodDescriptor.Marshaller<String> {
    public InputStream stream(String message) {
        return new ByteArrayInputStream(message.getBytes());
    }

    public String parse(InputStream stream) {
        try {
            return new String(stream.readAllBytes());
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }
}

String call(String target, String path, List<String> headers) {
    var channel = channels.computeIfAbsent(target, _ -> Grpc.newChannelBuilder(target, InsecureChannelCredentials.create()).build());
    var method = MethodDescriptor.newBuilder(new RawMarshaller(), new RawMarshaller())
            .setType(MethodDescriptor.MethodType.UNARY)
            .setFullMethodName(path.substring(1))
            .build();
    var metadata = new Metadata();
    for (var header : headers) {
        var pair = header.split("=", 2);
        metadata.put(Metadata.Key.of(pair[0], Metadata.ASCII_STRING_MARSHALLER), pair[1]);
    }
    var withHeaders = ClientInterceptors.intercept(channel, MetadataUtils.newAttachHeadersInterceptor(metadata));
    try {
        return ClientCalls.blockingUnaryCall(withHeaders, method, CallOptions.DEFAULT.withDeadlineAfter(30, TimeUnit.SECONDS), "");
    } catch (StatusRuntimeException error) {
        System.err.println(error);
        return "error-" + error.getStatus().getCode().value();
    }
}

void main() {
    for (String line; (line = IO.readln()) != null; ) {
        var words = List.of(line.split(" "));
        var responses = new StringJoiner(" ");
        for (int i = 0; i < Integer.parseInt(words.get(2)); i++) {
            responses.add(call(words.get(0), words.get(1), words.subList(3, words.size())));
        }
        IO.println(responses);
    }
}
