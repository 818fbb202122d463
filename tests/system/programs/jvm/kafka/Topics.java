import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Creates, fills and reads topics until the file `stop` appears, and then reads all again. Argument: the brokers. */
class Topics {
    static final int MESSAGES = 100;

    public static void main(String[] args) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", args[0]);
        var topics = new ArrayList<String>();
        try (var admin = Admin.create(settings);
            var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            while (!Files.exists(Path.of("stop"))) {
                var topic = "topic" + topics.size();
                create(admin, topic);
                var sent = new ArrayList<Future<?>>();
                for (int i = 0; i < MESSAGES; i++) sent.add(producer.send(new ProducerRecord<>(topic, "" + i, topic + "/" + i)));
                for (var answer : sent) answer.get();
                consume(args[0], topic, List.of(topic));
                topics.add(topic);
                System.out.println("consumed " + topic);
                Thread.sleep(500);
            }
        }
        consume(args[0], "all", topics);
        System.out.println("complete " + topics.size() * MESSAGES + " messages in " + topics.size() + " topics");
    }

    /** This fails while a broker is down, and an attempt that has failed may have created the topic. */
    static void create(Admin admin, String topic) throws InterruptedException {
        while (true) {
            try {
                admin.createTopics(List.of(new NewTopic(topic, 2, (short) 2))).all().get();
                return;
            } catch (ExecutionException error) {
                System.out.println("refused " + error.getCause());
                if (error.getCause() instanceof TopicExistsException) return;
                Thread.sleep(1000);
            }
        }
    }

    static void consume(String brokers, String group, List<String> topics) {
        Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "group.id", group, "auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(topics);
            var seen = new HashSet<String>();
            while (seen.size() < topics.size() * MESSAGES) {
                for (var message : consumer.poll(Duration.ofSeconds(1))) {
                    if (!seen.add(message.value())) throw new IllegalStateException("twice: " + message);
                }
            }
        }
    }
}
