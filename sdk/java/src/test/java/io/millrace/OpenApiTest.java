package io.millrace;

import static io.millrace.FakeBroker.inBackground;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.databind.JsonNode;
import io.millrace.FakeBroker.Request;
import io.millrace.WorkerApi.LeasedJob;
import io.millrace.WorkerApi.Reply;
import io.millrace.WorkerApi.Report;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.net.http.HttpClient;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.stream.Stream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Finds calls, setters and record fields by reflection, so that new ones are checked too. */
@Timeout(60)
class OpenApiTest {
  private static final OpenApi API = new OpenApi();
  private static final Duration HOUR = Duration.ofHours(1);

  /** A minimal valid instance of each builder, by the name of its schema. */
  private static final Map<String, Fields<?>> BUILDERS =
      Map.of(
          "LimitDefinition",
          LimitDefinition.of(1, HOUR),
          "LimitOverrideDefinition",
          OverrideDefinition.of(1),
          "LockRequest",
          LockOptions.defaults(),
          "QueueSettings",
          QueueSettings.defaults(),
          "NewJob",
          NewJob.of(1),
          "NewSchedule",
          ScheduleDefinition.of("@daily").queue("emails"),
          "NewWebhook",
          WebhookDefinition.of("https://example.com", "orders"),
          "NewPortalLink",
          PortalLinkOptions.defaults(),
          "WebhookReplay",
          Replay.failed());

  @AutoClose private final FakeBroker broker = new FakeBroker();

  /** Returns the calls of all services, except those that hold leases and have their own tests. */
  static Stream<Method> calls() {
    return Stream.of(
            Limits.class,
            Counters.class,
            Locks.class,
            Queues.class,
            Jobs.class,
            Records.class,
            Schedules.class,
            Webhooks.class)
        .flatMap(OpenApiTest::publicMethods)
        .filter(
            method ->
                !method.getName().matches("acquire|tryAcquire|withLock|elect|worker|fencedBy"));
  }

  @ParameterizedTest
  @MethodSource("calls")
  void callMatchesItsOperation(Method call) throws Exception {
    String accessor = call.getDeclaringClass().getSimpleName().toLowerCase(Locale.ROOT);
    Object service = Millrace.class.getMethod(accessor).invoke(broker.client);
    var pending = inBackground(() -> invoke(call, service));
    JsonNode response = serveNext();
    if (call.getName().equals("find")) {
      assertEquals(API.schema("Job"), serveNext());
    }
    Object result = pending.get();
    if (result instanceof Stream<?> items) {
      assertEquals(1, items.count());
    }
    if (call.getReturnType() == long.class || call.getReturnType() == String.class) {
      assertEquals("1", String.valueOf(result));
    } else if (call.getName().equals("cancelByDeduplicationId")) {
      assertEquals(true, result);
    } else if (result instanceof BulkResult bulk) {
      assertEquals(new BulkResult(1, 1, bulk.selection()), result);
    } else if (result instanceof Optional<?> found) {
      assertTrue(found.isPresent());
    } else if (result instanceof LimitResult) {
      API.checkType(LimitResult.class, response.at("/properties/results/items"));
    } else if (result instanceof WebhookEvent.Receipt sent) {
      assertTrue(sent.id().matches("msg_[0-9a-f]{32}"));
      assertEquals(new WebhookEvent.Receipt(sent.id(), 1, 1, 1), sent);
    } else if (result instanceof Records.Receipt) {
      API.checkType(Records.Receipt.class, response.at("/properties/records/items"));
    } else if (call.getReturnType() != void.class) {
      API.checkType(call.getGenericReturnType(), response);
    }
  }

  @Test
  void buildersSetDocumentedFields() throws Exception {
    for (var builder : BUILDERS.entrySet()) {
      for (Method setter : publicMethods(builder.getValue().getClass()).toList()) {
        if (setter.getName().equals("endpointSetting")) {
          continue; // Its caller names the field.
        }
        Map<String, Object> fields = new HashMap<>(builder.getValue().values);
        fields.putAll(((Fields<?>) invoke(setter, builder.getValue())).values);
        API.checkValue(
            Codec.API.valueToTree(fields), API.schema(builder.getKey()), setter.toString());
      }
    }
  }

  @Test
  void lockRequestsMatchTheirOperations() throws Exception {
    Locks.Work<Long, RuntimeException> renew =
        lock -> {
          lock.confirm();
          return lock.token();
        };
    var token =
        inBackground(
            () ->
                broker.client.locks().withLock("report", LockOptions.defaults().ttl(HOUR), renew));
    for (String schema : List.of("HeldLock", "HeldLock", "ReleasedLock")) {
      assertEquals(API.schema(schema), serveNext());
    }
    assertEquals(1, token.get());
  }

  @Test
  void workerRequestsMatchTheirOperations() throws Exception {
    var transport =
        new Transport(
            HttpClient.newHttpClient(),
            List.of(broker.url),
            null,
            HOUR,
            HOUR,
            HOUR,
            Codec.DEFAULT,
            true);
    var api = new WorkerApi(transport, "emails", "ann", Set.of("a"), HOUR);
    var taken = inBackground(() -> api.poll(UUID.randomUUID(), 1).read(Reply.class));
    serveNext();
    LeasedJob job = taken.get().jobs().get(0);
    Progress progress = Progress.NONE.withPercent(50).withLine("halfway");
    var failure = Failure.of(new IllegalStateException("boom", new Error()));
    var reports =
        List.of(
            Report.renew(job, progress),
            Report.release(job, HOUR),
            Report.abandon(job, Progress.NONE),
            Report.complete(job, job.payload(), progress),
            Report.completeWithoutResult(job, failure, progress),
            Report.fail(job, failure, progress));
    var reported = inBackground(api.report(reports, 1)::send);
    API.checkType(Reply.class, serveNext());
    reported.get();
  }

  private JsonNode serveNext() throws Exception {
    Request request = broker.next();
    JsonNode schema = API.checkRequest(request);
    request.respond(200, Codec.writeBody(API.sample(schema)));
    return schema;
  }

  private static Stream<Method> publicMethods(Class<?> type) {
    return Stream.of(type.getDeclaredMethods())
        .filter(method -> Modifier.isPublic(method.getModifiers()));
  }

  private static Object invoke(Method method, Object target) throws Exception {
    return method.invoke(
        target, Stream.of(method.getParameterTypes()).map(OpenApiTest::argument).toArray());
  }

  private static Object argument(Class<?> type) {
    if (type.isPrimitive()) {
      return type == boolean.class ? true : 1;
    }
    if (type.isEnum()) {
      return type.getEnumConstants()[0];
    }
    Stream<Object> values =
        Stream.of(
            "a",
            new String[] {"a"},
            List.of("a"),
            Map.of("a", "b"),
            HOUR,
            JobFilter.all()
                .state(JobState.FAILED)
                .id("a")
                .name("a")
                .deduplicationId("a")
                .search("a")
                .errorType("a")
                .errorFingerprint("5f3a9c01")
                .since(Instant.EPOCH)
                .until(Instant.EPOCH)
                .dryRun(),
            WebhookEvent.of("a", "a", 1),
            Instant.EPOCH,
            ZoneId.of("UTC"));
    return Stream.concat(values, BUILDERS.values().stream())
        .filter(type::isInstance)
        .findFirst()
        .orElseThrow();
  }
}
