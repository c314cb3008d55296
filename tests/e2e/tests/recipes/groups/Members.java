import java.util.Map;
import java.util.Scanner;
import java.util.TreeSet;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.nodes.GroupMember;
import org.apache.curator.retry.RetryOneTime;
import org.apache.curator.x.discovery.ServiceDiscoveryBuilder;
import org.apache.curator.x.discovery.ServiceInstance;
import org.apache.curator.x.discovery.UriSpec;

/** Joins a group and offers services as it is told: a command on each line, an answer to each. */
class Members {
    public static void main(String[] words) throws Exception {
        var client = CuratorFrameworkFactory.newClient(words[0], new RetryOneTime(100));
        client.start();
        var member = new GroupMember(client, "/group", "theirs", "data".getBytes());
        var services = ServiceDiscoveryBuilder.builder(Object.class).client(client).basePath("/services").build();
        services.start();
        System.out.println("ready");
        for (var lines = new Scanner(System.in); lines.hasNextLine();) {
            Object answer = true;
            switch (lines.nextLine()) {
                case "join" -> member.start();
                case "members" -> answer = new TreeSet<>(member.getCurrentMembers().keySet());
                case "leave" -> member.close();
                case "register" -> {
                    services.registerService(instance("1", Map.of("color", "red")));
                    services.registerService(instance("2", "text"));
                }
                case "find" -> {
                    var found = services.queryForInstance("shop", "ours");
                    answer = found.buildUriSpec() + " " + found.getPayload();
                }
                default -> answer = "unknown";
            }
            System.out.println(answer);
        }
        services.close();
        client.close();
    }

    static ServiceInstance<Object> instance(String id, Object payload) throws Exception {
        var instance = ServiceInstance.<Object>builder().name("shop").id(id).address("shop" + id).port(80);
        return instance.payload(payload).uriSpec(new UriSpec("{scheme}://{address}:{port}/")).build();
    }
}
