import java.util.Collection;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryOneTime;
import org.apache.curator.x.discovery.ServiceDiscovery;
import org.apache.curator.x.discovery.ServiceDiscoveryBuilder;
import org.apache.curator.x.discovery.ServiceInstance;

/**
 * Registers an instance of `shop` with Curator, and waits for an instance of `mail` that another client has registered.
 * Prints its address, and exits after reading a line of input.
 */
public final class Discovery {
    public static void main(String[] arguments) throws Exception {
        CuratorFramework client = CuratorFrameworkFactory.newClient(arguments[0], new RetryOneTime(100));
        client.start();
        try (ServiceDiscovery<Void> discovery =
                ServiceDiscoveryBuilder.builder(Void.class).client(client).basePath("/services").build()) {
            discovery.start();
            discovery.registerService(
                    ServiceInstance.<Void>builder().name("shop").id("1").address("10.0.0.7").port(80).build());
            Collection<ServiceInstance<Void>> found = discovery.queryForInstances("mail");
            while (found.isEmpty()) {
                Thread.sleep(20);
                found = discovery.queryForInstances("mail");
            }
            for (ServiceInstance<Void> instance : found) {
                System.out.println(instance.buildUriSpec());
            }
            System.in.read();
        }
        client.close();
    }
}
