package trial;

import org.apache.dubbo.config.ApplicationConfig;
import org.apache.dubbo.config.ProtocolConfig;
import org.apache.dubbo.config.ReferenceConfig;
import org.apache.dubbo.config.RegistryConfig;
import org.apache.dubbo.config.ServiceConfig;
import org.apache.dubbo.config.bootstrap.DubboBootstrap;
import org.apache.dubbo.rpc.RpcException;

/** A provider that answers with its name, or a consumer that asks all the time. Arguments: role, name and registry. */
public class Peer {
    public interface Named {
        String name();
    }

    public static void main(String[] args) throws Exception {
        var application = new ApplicationConfig(args[0]);
        application.setQosEnable(false);
        var dubbo = DubboBootstrap.getInstance().application(application).registry(new RegistryConfig(args[2]));
        if (args[0].equals("provider")) provide(dubbo, args[1]);
        else consume(dubbo);
    }

    static void provide(DubboBootstrap dubbo, String name) {
        var service = new ServiceConfig<Named>();
        service.setInterface(Named.class);
        service.setRef(() -> name);
        dubbo.protocol(new ProtocolConfig("dubbo", 20880)).service(service).start();
        System.out.println("exported");
        dubbo.await();
    }

    static void consume(DubboBootstrap dubbo) throws InterruptedException {
        var reference = new ReferenceConfig<Named>();
        reference.setInterface(Named.class);
        reference.setTimeout(10_000);
        dubbo.reference(reference).start();
        while (true) {
            try {
                System.out.println("answer " + reference.get().name());
            } catch (RpcException error) {
                System.out.println("failure " + error.getMessage());
            }
            Thread.sleep(200);
        }
    }
}
