import java.io.FileInputStream;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.TrustManagerFactory;

/** Connects to HOST:PORT once with each file of trusted CAs. Prints one line for each: the error, or "ok". */
class Connect {
    public static void main(String[] arguments) throws Exception {
        String[] address = arguments[0].split(":");
        for (int i = 1; i < arguments.length; i++) {
            var sockets = trusting(arguments[i]).getSocketFactory();
            try (var socket = (SSLSocket) sockets.createSocket(address[0], Integer.parseInt(address[1]))) {
                socket.startHandshake();
                System.out.println("ok");
            } catch (SSLException error) {
                System.out.println(error.toString().replace('\n', ' '));
            }
        }
    }

    static SSLContext trusting(String file) throws Exception {
        var store = KeyStore.getInstance("PKCS12");
        store.load(null, null);
        try (var pem = new FileInputStream(file)) {
            for (var ca : CertificateFactory.getInstance("X.509").generateCertificates(pem)) {
                store.setCertificateEntry("ca" + store.size(), ca);
            }
        }
        var trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(store);
        var context = SSLContext.getInstance("TLS");
        context.init(null, trust.getTrustManagers(), null);
        return context;
    }
}
