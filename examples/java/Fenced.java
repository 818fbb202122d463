// A lock with a deadline and a fencing token. It follows the loop of docs/reference/campaigns.md.
// `java examples/java/Fenced.java` increments a counter under the lock.

import module java.base;
import module java.net.http;

/** One term as the holder. Its fence never changes. */
public final class Fenced implements AutoCloseable {
    static void main() throws Exception {
        try (var lock = Fenced.lock("example/lock")) {
            var count = Integer.parseInt(Fenced.get("example/count").orElse("0")) + 1;
            // If the lock has passed on since the read, the server refuses this write.
            lock.put("example/count", Integer.toString(count));
            IO.println("counted to " + count + " under fence " + lock.fence);
        }
    }

    private static final Duration TTL = Duration.ofSeconds(15);
    private static final HttpClient CLIENT = client(env("CONSUL_CACERT", ""));
    private final CountDownLatch elected = new CountDownLatch(1), ended = new CountDownLatch(1);
    private final String key;
    private volatile String candidate = "";
    /** The deadline is a time of {@link System#nanoTime}. */
    volatile long fence, deadline;

    private Fenced(String key) { this.key = encode(key); }

    /** Waits for the lock. Closing it resigns. */
    public static Fenced lock(String key) throws InterruptedException {
        var term = new Fenced(key);
        Thread.startVirtualThread(term::campaign);
        try { term.elected.await(); } catch (InterruptedException error) { term.close(); throw error; }
        return term;
    }

    /** Work that carries no fence must check this before each short step. */
    public boolean isAlive() { return ended.getCount() > 0 && System.nanoTime() - deadline < 0; }

    private void campaign() {
        for (long due = System.nanoTime(); ; ) {
            try {
                if (ended.await(due - System.nanoTime(), TimeUnit.NANOSECONDS)) return;
                long sent = System.nanoTime(); // The lease counts from here, because the response can be delayed.
                var reply = request("PUT", "lock/" + key + "?ttl=" + TTL.toSeconds() + "s&candidate=" + candidate, "").orElseThrow();
                candidate = field(reply, "Candidate").orElseThrow();
                long granted = Long.parseLong(field(reply, "Fence").orElse("0"));
                long until = sent + Long.parseLong(field(reply, "LeaseMs").orElse("0")) * 1_000_000;
                if (fence != 0 && granted != fence) {
                    ended.countDown();
                } else if (System.nanoTime() - until < 0) {
                    fence = granted;
                    deadline = until;
                    due = sent + TTL.toNanos() / 3;
                    elected.countDown();
                }
            } catch (Exception error) {
                System.err.println("campaign for " + key + ": " + error);
                due = System.nanoTime() + TTL.toNanos() / 10;
            }
        }
    }

    @Override public void close() throws InterruptedException {
        ended.countDown();
        // If this fails, the lock passes on after the TTL.
        try { request("DELETE", "lock/" + key + "?candidate=" + candidate, ""); } catch (IOException _) {}
    }

    /** Throws an IOException with status 409 if the lock is lost. */
    public void put(String name, String value) throws IOException, InterruptedException {
        request("PUT", "kv/" + encode(name) + "?lock=" + key + "&fence=" + fence, value);
    }

    public static Optional<String> get(String name) throws IOException, InterruptedException {
        return request("GET", "kv/" + encode(name) + "?raw", "");
    }

    private static Optional<String> request(String method, String path, String body) throws IOException, InterruptedException {
        var agent = env("CONSUL_HTTP_ADDR", "127.0.0.1:8500");
        var request = HttpRequest.newBuilder(URI.create((agent.contains("://") ? "" : "http://") + agent + "/v1/" + path))
                .header("X-Consul-Token", env("CONSUL_HTTP_TOKEN", "")).timeout(TTL.dividedBy(2));
        var response = CLIENT.send(request.method(method, HttpRequest.BodyPublishers.ofString(body)).build(), HttpResponse.BodyHandlers.ofString());
        if (response.statusCode() == 404 && method.equals("GET")) return Optional.empty();
        if (response.statusCode() != 200) throw new IOException("status " + response.statusCode() + ": " + response.body());
        return Optional.of(response.body());
    }

    /** Trusts the CAs in this file, or else those of the system. */
    private static HttpClient client(String caFile) {
        var client = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1);
        if (caFile.isEmpty()) return client.build();
        try (var file = new FileInputStream(caFile)) {
            var roots = KeyStore.getInstance("PKCS12");
            roots.load(null, null);
            for (var ca : CertificateFactory.getInstance("X.509").generateCertificates(file)) roots.setCertificateEntry("ca" + roots.size(), ca);
            var trust = TrustManagerFactory.getInstance("PKIX");
            trust.init(roots);
            var tls = SSLContext.getInstance("TLS");
            tls.init(null, trust.getTrustManagers(), null);
            return client.sslContext(tls).build();
        } catch (IOException | GeneralSecurityException error) {
            throw new IllegalStateException("CONSUL_CACERT must name a file with certificates", error);
        }
    }

    private static Optional<String> field(String json, String name) {
        return Pattern.compile('"' + name + "\":\\s*\"?(\\w+)").matcher(json).results().findFirst().map(match -> match.group(1));
    }

    private static String encode(String text) { return URLEncoder.encode(text, StandardCharsets.UTF_8).replace("+", "%20"); }

    private static String env(String name, String fallback) { return System.getenv().getOrDefault(name, "").isEmpty() ? fallback : System.getenv(name); }
}
