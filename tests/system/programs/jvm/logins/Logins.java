import java.util.concurrent.Callable;
import java.util.concurrent.LinkedBlockingQueue;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.Watcher.Event.KeeperState;
import org.apache.zookeeper.ZooDefs.Ids;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.client.ZKClientConfig;

/** Logs in to a server in several ways, and prints what each client may do. Takes a plain address and one with TLS. */
public class Logins {
    /** `section` is that of the JAAS file, or null for a client without SASL. */
    static ZooKeeper connect(String address, String section, boolean tls) throws Exception {
        var config = new ZKClientConfig();
        config.setProperty(ZKClientConfig.ENABLE_CLIENT_SASL_KEY, String.valueOf(section != null));
        config.setProperty(ZKClientConfig.LOGIN_CONTEXT_NAME_KEY, String.valueOf(section));
        if (tls) {
            config.setProperty(ZKClientConfig.SECURE_CLIENT, "true");
            config.setProperty(ZKClientConfig.ZOOKEEPER_CLIENT_CNXN_SOCKET, "org.apache.zookeeper.ClientCnxnSocketNetty");
        }
        var states = new LinkedBlockingQueue<KeeperState>();
        var client = new ZooKeeper(address, 40_000, event -> states.add(event.getState()), config);
        var ready = section == null ? KeeperState.SyncConnected : KeeperState.SaslAuthenticated;
        var state = states.take();
        while (state != ready && state != KeeperState.AuthFailed) {
            state = states.take();
        }
        System.out.println("> " + section + ": " + state);
        return client;
    }

    static void print(String what, Callable<Object> request) throws Exception {
        try {
            System.out.println("> " + what + ": " + request.call().toString().replace("\n", ""));
        } catch (KeeperException error) {
            System.out.println("> " + what + ": " + error.code());
        }
    }

    static void use(ZooKeeper client, String path) throws Exception {
        print("create", () -> client.create(path, new byte[0], Ids.CREATOR_ALL_ACL, CreateMode.PERSISTENT));
        print("list", () -> client.getACL(path, null).stream().map(Object::toString).sorted().toList());
        print("write", () -> client.setData("/Kafka", new byte[0], -1).getVersion());
        client.close();
    }

    public static void main(String[] addresses) throws Exception {
        for (var section : new String[] {"Kafka", "Latin", "Super", null}) {
            use(connect(addresses[0], section, false), "/" + section);
        }
        for (var section : new String[] {"Wrong", "Unknown"}) {
            connect(addresses[0], section, false).close();
        }
        for (var digest : new String[] {"super:secret", "kafka:another"}) {
            var client = connect(addresses[0], null, false);
            client.addAuthInfo("digest", digest.getBytes());
            use(client, "/" + digest);
        }
        use(connect(addresses[1], "Kafka", true), "/tls");
        System.exit(0);
    }
}
