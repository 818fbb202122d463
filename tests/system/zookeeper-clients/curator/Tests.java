import java.util.Set;
import org.junit.platform.engine.FilterResult;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.TestExecutionResult.Status;
import org.junit.platform.engine.TestSource;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.PostDiscoveryFilter;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/** `Tests list` prints the names of Curator's tests. `Tests run NAME...` runs some, and prints each result at once. */
public class Tests implements TestExecutionListener {
    public static void main(String[] arguments) {
        var request = LauncherDiscoveryRequestBuilder.request()
                .selectors(DiscoverySelectors.selectPackage("org.apache.curator.framework.recipes"));
        if (arguments[0].equals("list")) {
            var plan = LauncherFactory.create().discover(request.build());
            plan.getRoots().stream()
                    .flatMap(root -> plan.getDescendants(root).stream())
                    .forEach(test -> System.out.println(name(test.getSource().orElse(null))));
        } else {
            var names = Set.of(arguments);
            PostDiscoveryFilter wanted =
                    test -> FilterResult.includedIf(names.contains(name(test.getSource().orElse(null))));
            LauncherFactory.create().execute(request.filters(wanted).build(), new Tests());
        }
        // Some tests leave threads behind.
        System.exit(0);
    }

    /** Empty for anything but a method. */
    static String name(TestSource source) {
        if (!(source instanceof MethodSource)) {
            return "";
        }
        var method = (MethodSource) source;
        return method.getClassName().replaceFirst(".*\\.recipes\\.", "") + "." + method.getMethodName();
    }

    @Override
    public void executionSkipped(TestIdentifier test, String reason) {
        report("SKIP", test);
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        result.getThrowable().ifPresent(error -> error.printStackTrace(System.out));
        var status = result.getStatus();
        report(status == Status.SUCCESSFUL ? "PASS" : status == Status.ABORTED ? "SKIP" : "FAIL", test);
    }

    static void report(String result, TestIdentifier test) {
        System.out.println("\n--- " + result + ": " + name(test.getSource().orElse(null)));
    }
}
