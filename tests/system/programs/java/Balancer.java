import com.ecwid.consul.v1.ConsulClient;
import com.ecwid.consul.v1.QueryParams;
import com.ecwid.consul.v1.agent.model.NewService;
import com.ecwid.consul.v1.health.HealthServicesRequest;
import com.sun.net.httpserver.HttpServer;
import java.io.InputStream;
import java.net.InetSocketAddress;
import java.net.URL;
import java.util.List;

/**
 * A load balancer with the client of Spring Cloud Consul. It registers itself, and sends requests to the healthy
 * instances of `web` in turn. Arguments: the address of the agent and its own address.
 */
class Balancer {
    static volatile List<String> instances = List.of();
    static int turn;

    public static void main(String[] args) throws Exception {
        var server = HttpServer.create(new InetSocketAddress(80), 0);
        server.createContext("/", exchange -> {
            var known = instances;
            try (exchange; InputStream answer = new URL("http://" + known.get(turn++ % known.size()) + exchange.getRequestURI()).openStream()) {
                var body = answer.readAllBytes();
                exchange.sendResponseHeaders(200, body.length);
                exchange.getResponseBody().write(body);
            }
        });
        server.createContext("/health", exchange -> {
            exchange.sendResponseHeaders(200, -1);
            exchange.close();
        });
        server.start();

        var client = new ConsulClient(args[0]);
        register(client, args[1]);
        follow(client);
    }

    static void register(ConsulClient client, String address) {
        var check = new NewService.Check();
        check.setHttp("http://" + address + "/health");
        check.setInterval("1s");
        var service = new NewService();
        service.setName("balancer");
        service.setAddress(address);
        service.setPort(80);
        service.setCheck(check);
        client.agentServiceRegister(service);
    }

    static void follow(ConsulClient client) throws InterruptedException {
        long index = -1;
        while (true) {
            try {
                var wait = new QueryParams(60, index);
                var answer = client.getHealthServices("web", HealthServicesRequest.newBuilder().setPassing(true).setQueryParams(wait).build());
                index = answer.getConsulIndex();
                instances = answer.getValue().stream().map(entry -> entry.getService().getAddress() + ":" + entry.getService().getPort()).toList();
            } catch (RuntimeException error) {
                System.err.println(error);
                Thread.sleep(1000);
            }
        }
    }
}
