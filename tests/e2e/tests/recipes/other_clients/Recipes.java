import java.util.Scanner;
import java.util.concurrent.LinkedBlockingQueue;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.atomic.DistributedAtomicLong;
import org.apache.curator.framework.recipes.barriers.DistributedBarrier;
import org.apache.curator.framework.recipes.barriers.DistributedDoubleBarrier;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreV2;
import org.apache.curator.framework.recipes.locks.Lease;
import org.apache.curator.framework.recipes.queue.DistributedQueue;
import org.apache.curator.framework.recipes.queue.QueueBuilder;
import org.apache.curator.framework.recipes.queue.QueueConsumer;
import org.apache.curator.framework.recipes.queue.QueueSerializer;
import org.apache.curator.framework.recipes.shared.SharedCount;
import org.apache.curator.framework.state.ConnectionState;
import org.apache.curator.retry.RetryOneTime;

/** Uses the recipes of Curator as it is told: a command on each line, an answer to each. */
class Recipes {
    public static void main(String[] words) throws Exception {
        var client = CuratorFrameworkFactory.newClient(words[0], new RetryOneTime(100));
        client.start();
        var semaphore = new InterProcessSemaphoreV2(client, "/curator/semaphore", 2);
        var barrier = new DistributedBarrier(client, "/curator/barrier");
        var doubleBarrier = new DistributedDoubleBarrier(client, "/curator/double", 2);
        var counter = new DistributedAtomicLong(client, "/curator/counter", new RetryOneTime(100));
        Lease lease = null;
        System.out.println("ready");
        for (var lines = new Scanner(System.in); lines.hasNextLine();) {
            Object answer = true;
            switch (lines.nextLine()) {
                case "take lease" -> lease = semaphore.acquire();
                case "give lease" -> semaphore.returnLease(lease);
                case "set barrier" -> barrier.setBarrier();
                case "wait at barrier" -> barrier.waitOnBarrier();
                case "enter" -> doubleBarrier.enter();
                case "leave" -> doubleBarrier.leave();
                case "put item" -> {
                    try (var queue = queue(client, null)) {
                        queue.put("theirs");
                        queue.flushPuts(10, java.util.concurrent.TimeUnit.SECONDS);
                    }
                }
                case "take item" -> {
                    var items = new LinkedBlockingQueue<String>();
                    try (var queue = queue(client, new Consumer(items))) {
                        answer = items.take();
                    }
                }
                case "count" -> answer = counter.increment().postValue();
                case "count small" -> {
                    try (var small = new SharedCount(client, "/curator/small", 0)) {
                        small.start();
                        small.setCount(small.getCount() + 1);
                        answer = small.getCount();
                    }
                }
                default -> answer = "unknown";
            }
            System.out.println(answer);
        }
        client.close();
    }

    static DistributedQueue<String> queue(CuratorFramework client, Consumer consumer) throws Exception {
        var builder = QueueBuilder.builder(client, consumer, new Text(), "/curator/queue");
        var queue = builder.lockPath("/curator/queue-taken").buildQueue();
        queue.start();
        return queue;
    }

    record Consumer(LinkedBlockingQueue<String> items) implements QueueConsumer<String> {
        public void consumeMessage(String item) {
            items.add(item);
        }

        public void stateChanged(CuratorFramework client, ConnectionState state) {}
    }

    static class Text implements QueueSerializer<String> {
        public byte[] serialize(String item) {
            return item.getBytes();
        }

        public String deserialize(byte[] bytes) {
            return new String(bytes);
        }
    }
}
