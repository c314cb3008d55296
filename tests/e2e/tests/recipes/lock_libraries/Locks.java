import java.util.Scanner;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.locks.InterProcessReadWriteLock;
import org.apache.curator.retry.RetryOneTime;

/** Takes the lock that each line of stdin names, prints `held`, and releases it on `release`. */
class Locks {
    public static void main(String[] words) throws Exception {
        var client = CuratorFrameworkFactory.newClient(words[0], new RetryOneTime(100));
        client.start();
        System.out.println("ready");
        var lines = new Scanner(System.in);
        while (lines.hasNextLine()) {
            var kind = lines.nextLine();
            AutoCloseable held;
            if (kind.equals("latch")) {
                var latch = new LeaderLatch(client, "/locks/a");
                latch.start();
                latch.await();
                held = latch;
            } else {
                var sides = new InterProcessReadWriteLock(client, "/locks/a");
                InterProcessMutex lock = switch (kind) {
                    case "read" -> sides.readLock();
                    case "write" -> sides.writeLock();
                    default -> new InterProcessMutex(client, "/locks/a");
                };
                lock.acquire();
                held = lock::release;
            }
            System.out.println("held");
            lines.nextLine();
            held.close();
            System.out.println("released");
        }
        client.close();
    }
}
