import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryOneTime;

/** What holder.py does, with Curator. */
class Holder {
    public static void main(String[] words) throws Exception {
        CuratorFramework client =
                CuratorFrameworkFactory.newClient(words[0], 4000, 60000, new RetryOneTime(100));
        client.start();
        client.blockUntilConnected();
        client.getConnectionStateListenable().addListener((same, state) -> {
            if (!state.isConnected()) {
                Runtime.getRuntime().halt(3);
            }
        });
        while (true) {
            InterProcessMutex lock = new InterProcessMutex(client, "/fleet/curator");
            lock.acquire();
            String own = lock.getParticipantNodes().iterator().next();
            System.out.println("held " + client.checkExists().forPath(own).getCzxid());
            while (System.in.read() != '\n') {}
            lock.release();
            System.out.println("free");
        }
    }
}
