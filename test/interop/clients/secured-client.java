import com.fasterxml.jackson.databind.ObjectMapper;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.security.token.delegation.DelegationToken;
import org.apache.kafka.common.serialization.*;

/**
 * Runs client operations with each authentication method listed on stdin. Prints one JSON value.
 *
 * stdin: {"topic", "methods": {NAME: alice's settings}, "wrong", "denied", "admin", "again", "byToken":
 * settings, "seconds"}.
 */
class SecuredClient {
  static final ObjectMapper JSON = new ObjectMapper();
  static Map<String, Object> plan;
  static String topic;

  public static void main(String[] arguments) throws Exception {
    plan = JSON.readValue(System.in, Map.class);
    topic = (String) plan.get("topic");
    // Use daemon threads, so that an error ends the program even if other tasks are still running.
    ExecutorService pool = Executors.newCachedThreadPool(work -> {
      Thread thread = new Thread(work);
      thread.setDaemon(true);
      return thread;
    });
    Map<String, Future<Object>> observations = new LinkedHashMap<>();
    observations.put("wrong password", pool.submit(() -> write(settings("wrong"), topic, List.of("no"))));
    observations.put("rules", pool.submit(SecuredClient::rules));
    observations.put("transaction", pool.submit(SecuredClient::transaction));
    observations.put("token", pool.submit(SecuredClient::token));
    observations.put("long session", pool.submit(SecuredClient::longSession));
    Map<String, Future<Object>> methods = new LinkedHashMap<>();
    for (String name : ((Map<String, Object>) plan.get("methods")).keySet()) methods.put(name, pool.submit(() -> visit(name)));
    Map<String, Object> reported = new LinkedHashMap<>();
    reported.put("methods", resultsOf(methods));
    reported.putAll(resultsOf(observations));
    System.out.println(JSON.writeValueAsString(reported));
  }

  static Map<String, Object> resultsOf(Map<String, Future<Object>> futures) throws Exception {
    Map<String, Object> results = new LinkedHashMap<>();
    for (var one : futures.entrySet()) results.put(one.getKey(), one.getValue().get());
    return results;
  }

  static Map<String, Object> settings(String name) {
    return new HashMap<>((Map<String, Object>) plan.get(name));
  }

  static KafkaProducer<String, String> producer(Map<String, Object> settings) {
    return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
  }

  /** Returns "written", or the error. */
  static Object write(Map<String, Object> settings, String to, List<String> values) throws Exception {
    try (var producer = producer(settings)) {
      for (String value : values) producer.send(new ProducerRecord<>(to, value)).get();
      return "written";
    } catch (ExecutionException error) {
      return error.getCause().getMessage();
    }
  }

  static List<String> read(Map<String, Object> settings, String source, int count) {
    settings.putAll(Map.of("group.id", source, "auto.offset.reset", "earliest", "enable.auto.commit", false));
    List<String> values = new ArrayList<>();
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of(source));
      while (values.size() < count) consumer.poll(Duration.ofSeconds(1)).forEach(record -> values.add(record.value()));
      consumer.commitSync();
    }
    return values;
  }

  static Object visit(String name) throws Exception {
    Map<String, Object> settings = (Map<String, Object>) ((Map<String, Object>) plan.get("methods")).get(name);
    String own = topic + "-" + name.replace(' ', '-');
    Object written = write(new HashMap<>(settings), own, List.of("hello"));
    return written.equals("written") ? read(new HashMap<>(settings), own, 1) : written;
  }

  /** Checks bob's write access to the topic before an ACL exists, with the ACL, and after its deletion. */
  static Object rules() throws Exception {
    List<Object> observations = new ArrayList<>();
    write(settings("again"), topic, List.of("first"));
    observations.add(write(settings("denied"), topic, List.of("no")));
    var pattern = new ResourcePattern(ResourceType.TOPIC, topic, PatternType.LITERAL);
    var entry = new AccessControlEntry("User:bob", "*", AclOperation.WRITE, AclPermissionType.ALLOW);
    try (Admin admin = Admin.create(settings("admin")); Admin bob = Admin.create(settings("denied"))) {
      AclBinding rule = new AclBinding(pattern, entry);
      admin.createAcls(List.of(rule)).all().get();
      observations.add(write(settings("denied"), topic, List.of("yes")));
      for (AclBinding found : admin.describeAcls(rule.toFilter()).values().get()) observations.add(found.entry().operation().name());
      observations.add(admin.deleteAcls(List.of(rule.toFilter())).all().get().size());
      bob.describeAcls(AclBindingFilter.ANY).values().get();
    } catch (ExecutionException error) {
      observations.add(error.getCause().getClass().getSimpleName());
    }
    return observations;
  }

  static Object transaction() throws Exception {
    Map<String, Object> settings = settings("again");
    settings.put("transactional.id", topic);
    String own = topic + "-transaction";
    try (var producer = producer(settings)) {
      producer.initTransactions();
      producer.beginTransaction();
      for (String value : List.of("a", "b")) producer.send(new ProducerRecord<>(own, value));
      producer.commitTransaction();
    }
    return read(settings("again"), own, 2);
  }

  /** Authenticates with a delegation token created by alice, which works only while the token exists. */
  static Object token() throws Exception {
    try (Admin admin = Admin.create(settings("again"))) {
      DelegationToken token = admin.createDelegationToken().delegationToken().get();
      Map<String, Object> settings = settings("byToken");
      String jaas = (String) settings.get("sasl.jaas.config");
      String login = jaas.replace("TOKEN-ID", token.tokenInfo().tokenId()).replace("HMAC", token.hmacAsBase64String());
      settings.put("sasl.jaas.config", login);
      Object written = write(settings, topic + "-token", List.of("hello"));
      admin.expireDelegationToken(token.hmac(), new ExpireDelegationTokenOptions().expiryTimePeriodMs(-1)).expiryTimestamp().get();
      return List.of(token.tokenInfo().owner().getName(), written, write(settings, topic + "-token", List.of("late")));
    }
  }

  /**
   * Produces across several session lifetimes. Returns the errors, and whether every record was stored once
   * and in plan.
   */
  static Object longSession() throws Exception {
    List<String> errors = Collections.synchronizedList(new ArrayList<>());
    List<String> sent = new ArrayList<>();
    String own = topic + "-long";
    long end = System.nanoTime() + ((Number) plan.get("seconds")).longValue() * 1_000_000_000L;
    try (var producer = producer(settings("again"))) {
      while (System.nanoTime() < end) {
        sent.add(String.valueOf(sent.size()));
        producer.send(new ProducerRecord<>(own, sent.get(sent.size() - 1)), (done, error) -> {
          if (error != null) errors.add(error.toString());
        });
        Thread.sleep(10);
      }
    }
    return List.of(errors, read(settings("again"), own, sent.size()).equals(sent));
  }
}
