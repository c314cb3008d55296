import java.util.concurrent.atomic.AtomicLong;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryOneTime;

/** The Curator equivalent of the program measure_lock. */
class Turns {
    private static final AtomicLong taken = new AtomicLong();

    public static void main(String[] words) throws Exception {
        int clients = Integer.parseInt(words[1]);
        for (int at = 0; at < clients; at++) {
            CuratorFramework client = CuratorFrameworkFactory.newClient(words[0], new RetryOneTime(100));
            client.start();
            client.blockUntilConnected();
            Thread thread = new Thread(() -> take(new InterProcessMutex(client, "/turns")));
            thread.setDaemon(true);
            thread.start();
        }
        while (taken.get() < clients) {
            Thread.sleep(10);
        }
        System.out.println("ready");
        while (System.in.read() >= 0) {
            System.out.println(taken.get());
        }
        System.exit(0);
    }

    private static void take(InterProcessMutex lock) {
        try {
            while (true) {
                lock.acquire();
                taken.incrementAndGet();
                lock.release();
            }
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
    }
}
