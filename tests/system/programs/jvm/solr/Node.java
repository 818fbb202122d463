import java.util.EnumSet;
import javax.servlet.DispatcherType;
import org.apache.logging.log4j.Level;
import org.apache.logging.log4j.core.config.Configurator;
import org.apache.solr.servlet.CoreContainerProvider;
import org.apache.solr.servlet.SolrDispatchFilter;
import org.eclipse.jetty.server.Server;
import org.eclipse.jetty.servlet.ServletContextHandler;

/** Solr in Jetty. Maven Central has Solr's libraries, but not its launcher. The settings are system properties. */
class Node {
    public static void main(String[] args) throws Exception {
        Configurator.setRootLevel(Level.INFO);
        var server = new Server(8983);
        var context = new ServletContextHandler(server, "/solr");
        context.addEventListener(new CoreContainerProvider());
        context.addFilter(SolrDispatchFilter.class, "/*", EnumSet.of(DispatcherType.REQUEST));
        server.start();
        server.join();
    }
}
