import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.cfg.EnumFeature;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.fasterxml.jackson.datatype.jsr310.JavaTimeModule;
import io.millrace.BackgroundTask;
import io.millrace.Counters;
import io.millrace.HeldLock;
import io.millrace.Job;
import io.millrace.JobFilter;
import io.millrace.JobHandlers;
import io.millrace.JobState;
import io.millrace.Jobs;
import io.millrace.LimitDefinition;
import io.millrace.LimitResult;
import io.millrace.Limits;
import io.millrace.LockOptions;
import io.millrace.Millrace;
import io.millrace.MillraceException;
import io.millrace.NewJob;
import io.millrace.NonRetryableException;
import io.millrace.OverrideDefinition;
import io.millrace.PortalLinkOptions;
import io.millrace.QueueSettings;
import io.millrace.RateLimitFilter;
import io.millrace.Replay;
import io.millrace.RunningJob;
import io.millrace.ScheduleDefinition;
import io.millrace.SnoozeException;
import io.millrace.WebhookDefinition;
import io.millrace.WebhookEvent;
import io.millrace.Worker;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.io.UncheckedIOException;
import java.net.InetSocketAddress;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.eclipse.jetty.ee10.servlet.ServletContextHandler;
import org.eclipse.jetty.server.Server;

/** Lets the shared scenarios call the Java SDK. README.md describes the protocol. */
final class Driver {
  private static final ObjectMapper JSON =
      JsonMapper.builder()
          .addModule(new JavaTimeModule())
          .enable(EnumFeature.WRITE_ENUMS_TO_LOWERCASE)
          .build();
  private static final PrintStream OUTPUT = new PrintStream(System.out, true, UTF_8);
  private static final Map<Integer, Millrace> CLIENTS = new ConcurrentHashMap<>();
  private static final Map<Integer, CompletableFuture<BackgroundTask>> TASKS =
      new ConcurrentHashMap<>();
  private static final Map<Integer, CompletableFuture<JsonNode>> FINISHES =
      new ConcurrentHashMap<>();
  private static final Map<Integer, HeldLock> LOCKS = new ConcurrentHashMap<>();
  private static final AtomicInteger WORK_COUNT = new AtomicInteger();

  private final JsonNode request;
  private final Millrace client;
  private final String name;

  private Driver(JsonNode request) {
    this.request = request;
    client = CLIENTS.get(number("client"));
    name = text("name");
  }

  public static void main(String[] arguments) throws IOException {
    var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      new Thread(new Driver(JSON.readTree(line))::respond).start();
    }
    System.exit(0);
  }

  private void respond() {
    try {
      Object result = dispatch();
      emit(object().putPOJO("result", result instanceof Stream<?> items ? items.toList() : result));
    } catch (Exception failure) {
      emit(object().set("error", describe(failure)));
    }
  }

  private Object dispatch() throws Exception {
    String namespace = text("namespace");
    String queue = text("queue");
    String key = text("key");
    return switch (text("op")) {
      case "connect" -> run(this::connect);
      case "close" -> run(client::close);
      case "stop" -> run(task(number("target")).join()::stop);
      case "finish" -> FINISHES.get(number("work")).complete(request);
      case "serve" -> serve();
      case "relay" -> run(() -> relay(queue, text("job")));
      case "limits.set" -> run(() -> client.limits().set(name, limitDefinition()));
      case "limits.partition_by" ->
          run(
              () ->
                  client
                      .limits()
                      .partitionBy(Limits.PartitionBy.valueOf(text("unit").toUpperCase())));
      case "limits.get" -> client.limits().get(name);
      case "limits.list" -> client.limits().list();
      case "limits.delete" -> run(() -> client.limits().delete(name));
      case "limits.set_override" -> client.limits().setOverride(name, key, overrideDefinition());
      case "limits.list_overrides" -> client.limits().listOverrides(name);
      case "limits.delete_override" -> run(() -> client.limits().deleteOverride(name, key));
      case "limits.check", "limits.check_descriptor" -> check();
      case "limits.release_descriptor" ->
          run(() -> client.limits().releaseDescriptor(attributes("descriptor"), text("lease")));
      case "limits.release" -> run(() -> client.limits().release(name, key, text("lease")));
      case "limits.refund" -> run(() -> client.limits().refund(name, key, number("cost")));
      case "limits.penalty" -> run(() -> client.limits().penalty(name, key, number("cost")));
      case "limits.block" -> run(() -> client.limits().block(name, key, duration("for_ms").get()));
      case "limits.reset" -> run(() -> client.limits().reset(name, key));
      case "counters.increment" ->
          "" + counters().increment(namespace, name, Long.parseLong(text("by")));
      case "counters.get" -> "" + client.counters().get(namespace, name);
      case "counters.reset" -> "" + client.counters().reset(namespace, name);
      case "counters.delete" -> client.counters().delete(namespace, name);
      case "counters.list" -> client.counters().list(namespace);
      case "locks.get" -> client.locks().get(name);
      case "locks.list" -> client.locks().list();
      case "locks.try" -> client.locks().tryAcquire(name).map(lock -> run(lock::close)).isPresent();
      case "locks.hold" -> client.locks().withLock(name, lockOptions(), this::hold);
      case "locks.elect" -> await(client.locks().elect(name, lockOptions(), this::hold));
      case "queues.set" -> client.queues().set(name, queueSettings());
      case "queues.get" -> client.queues().get(name);
      case "queues.list" -> client.queues().list();
      case "queues.pause" -> client.queues().pause(name);
      case "queues.resume" -> client.queues().resume(name);
      case "queues.delete" -> run(() -> client.queues().delete(name));
      case "jobs.enqueue" -> jobs().enqueue(queue, newJob());
      case "jobs.enqueue_many" -> client.jobs().enqueueMany(queue, batch());
      case "jobs.get" -> client.jobs().get(queue, text("job"));
      case "jobs.wait_for" -> shown(client.jobs().waitFor(queue, text("job"), Duration.ofHours(1)));
      case "jobs.result" -> client.jobs().waitFor(queue, text("job"), Duration.ofHours(1)).result();
      case "jobs.cancel" -> client.jobs().cancel(queue, text("job"));
      case "jobs.find" ->
          optional("name")
              .map(jobName -> client.jobs().find(queue, text("deduplication_id"), jobName))
              .orElseGet(() -> client.jobs().find(queue, text("deduplication_id")))
              .orElse(null);
      case "jobs.cancel_by_deduplication_id" ->
          request.has("name")
              ? client.jobs().cancelByDeduplicationId(queue, text("deduplication_id"), name)
              : client.jobs().cancelByDeduplicationId(queue, text("deduplication_id"));
      case "jobs.retry" -> client.jobs().retry(queue, text("job"));
      case "jobs.promote" -> client.jobs().promote(queue, text("job"));
      case "jobs.delete" -> run(() -> client.jobs().delete(queue, text("job")));
      case "jobs.list" -> client.jobs().list(queue, jobFilter());
      case "jobs.retry_many" -> client.jobs().retryMany(queue, bulkFilter());
      case "jobs.cancel_many" -> client.jobs().cancelMany(queue, bulkFilter());
      case "jobs.promote_many" -> client.jobs().promoteMany(queue, bulkFilter());
      case "jobs.delete_many" -> client.jobs().deleteMany(queue, bulkFilter());
      case "jobs.work" -> await(startWorker());
      case "schedules.set" -> client.schedules().set(name, schedule());
      case "schedules.get" -> client.schedules().get(name);
      case "schedules.list" -> client.schedules().list();
      case "schedules.delete" -> run(() -> client.schedules().delete(name));
      case "schedules.pause" -> client.schedules().pause(name);
      case "schedules.resume" -> client.schedules().resume(name);
      case "schedules.trigger" -> client.schedules().trigger(name);
      case "schedules.runs" -> client.schedules().runs(name);
      case "webhooks.send" -> client.webhooks().send(webhookEvent());
      case "webhooks.set" -> client.webhooks().set(name, webhookDefinition());
      case "webhooks.get" -> client.webhooks().get(name);
      case "webhooks.list" ->
          optional("tenant").map(client.webhooks()::list).orElseGet(client.webhooks()::list);
      case "webhooks.tenant_attempts" ->
          request.has("state")
              ? client.webhooks().tenantAttempts(text("tenant"), text("state"))
              : client.webhooks().tenantAttempts(text("tenant"));
      case "webhooks.create_portal_link" ->
          client.webhooks().createPortalLink(text("tenant"), portalLinkOptions());
      case "webhooks.revoke_portal_links" ->
          run(
              () ->
                  optional("link")
                      .ifPresentOrElse(
                          link -> client.webhooks().revokePortalLink(text("tenant"), link),
                          () -> client.webhooks().revokePortalLinks(text("tenant"))));
      case "webhooks.delete" -> run(() -> client.webhooks().delete(name));
      case "webhooks.pause" -> client.webhooks().pause(name);
      case "webhooks.resume" -> client.webhooks().resume(name);
      case "webhooks.test" -> client.webhooks().test(name);
      case "webhooks.attempts" -> client.webhooks().attempts(name);
      case "webhooks.replay" -> client.webhooks().replay(name, Replay.since(Instant.EPOCH));
      default -> throw new IllegalArgumentException("unknown op " + text("op"));
    };
  }

  private void connect() {
    var builder = Millrace.builder().urls(texts("urls"));
    optional("token").ifPresent(builder::token);
    optional("username").ifPresent(username -> builder.login(username, text("password")));
    optional("ca_file").map(Path::of).ifPresent(builder::caCertificate);
    optional("cert_file")
        .ifPresent(file -> builder.clientCertificate(Path.of(file), Path.of(text("key_file"))));
    duration("request_timeout_ms").ifPresent(builder::requestTimeout);
    duration("retry_timeout_ms").ifPresent(builder::retryTimeout);
    duration("check_timeout_ms").ifPresent(builder::checkTimeout);
    optional("routing").map(Boolean::valueOf).ifPresent(builder::routing);
    CLIENTS.put(number("id"), builder.build());
  }

  private WebhookDefinition webhookDefinition() {
    var definition = WebhookDefinition.of(text("url"), texts("topics"));
    definition = optional("tenant").map(definition::tenant).orElse(definition);
    return optional("status_topic").map(definition::statusTopic).orElse(definition);
  }

  private PortalLinkOptions portalLinkOptions() {
    var options = PortalLinkOptions.defaults();
    if (!request.has("topics")) {
      return options;
    }
    return options
        .topics(texts("topics"))
        .eventTypes(texts("event_types"))
        .ttl(duration("ttl_ms").get())
        .endpointSetting("timeout_ms", request.at("/endpoint_settings/timeout_ms"));
  }

  private WebhookEvent webhookEvent() {
    var payload = request.get("payload");
    optional("integer")
        .ifPresent(text -> ((ObjectNode) payload).put("integer", Long.valueOf(text)));
    var event = WebhookEvent.of(text("tenant"), text("type"), payload);
    event = optional("idempotency_key").map(event::idempotencyKey).orElse(event);
    return optional("topic").map(event::topic).orElse(event);
  }

  private Counters counters() {
    return fence().map(client.counters()::fencedBy).orElse(client.counters());
  }

  private Jobs jobs() {
    return fence().map(client.jobs()::fencedBy).orElse(client.jobs());
  }

  private Optional<HeldLock> fence() {
    return integer("fence").map(LOCKS::get);
  }

  private LimitDefinition limitDefinition() {
    LimitDefinition limit =
        duration("window_ms")
            .map(window -> LimitDefinition.of(number("limit"), window))
            .orElse(LimitDefinition.concurrency(number("limit"), Duration.ofMinutes(1)));
    return request.has("match") ? limit.match(attributes("match")) : limit;
  }

  private OverrideDefinition overrideDefinition() {
    var override = OverrideDefinition.of(number("limit"));
    return duration("expires_in_ms").map(override::expiresIn).orElse(override);
  }

  private Map<String, String> attributes(String field) {
    return JSON.convertValue(
        request.get(field),
        JSON.getTypeFactory().constructMapType(Map.class, String.class, String.class));
  }

  private Map<String, String> descriptorOf(String value) {
    Map<String, String> descriptor = new HashMap<>();
    descriptor.put(text("limit"), value);
    descriptor.put("absent", null);
    return descriptor;
  }

  private Object check() {
    int cost = request.path("cost").asInt(1);
    LimitResult result =
        request.has("descriptor")
            ? client.limits().checkDescriptor(attributes("descriptor"), cost)
            : client.limits().check(name, text("key"), cost);
    ObjectNode fields = JSON.valueToTree(result);
    return fields.put(
        "retry_after_ms", result.retryAfter() == null ? null : result.retryAfter().toMillis());
  }

  private LockOptions lockOptions() {
    var options = LockOptions.defaults().owner(text("owner"));
    options = duration("ttl_ms").map(options::ttl).orElse(options);
    return duration("wait_ms").map(options::waitTimeout).orElse(options);
  }

  private QueueSettings queueSettings() {
    var settings = QueueSettings.defaults();
    settings = integer("attempts").map(settings::attempts).orElse(settings);
    settings = duration("timeout_ms").map(settings::timeout).orElse(settings);
    settings = integer("concurrency").map(settings::concurrency).orElse(settings);
    settings = integer("group_concurrency").map(settings::groupConcurrency).orElse(settings);
    settings = rate("rate_limit").map(settings::rateLimit).orElse(settings);
    settings = rate("group_rate_limit").map(settings::groupRateLimit).orElse(settings);
    settings = optional("jitter").map(Double::valueOf).map(settings::retryJitter).orElse(settings);
    settings = integer("stalls").map(settings::stalls).orElse(settings);
    settings = duration("retention_ms").map(settings::retention).orElse(settings);
    settings = integer("retention_jobs").map(settings::retentionJobs).orElse(settings);
    settings = duration("failed_retention_ms").map(settings::failedRetention).orElse(settings);
    settings = integer("failed_retention_jobs").map(settings::failedRetentionJobs).orElse(settings);
    return duration("retry_delay_ms").map(settings::retryDelay).orElse(settings);
  }

  private Optional<LimitDefinition> rate(String field) {
    return request
        .optional(field)
        .map(
            rate ->
                LimitDefinition.of(rate.get("limit").asLong(), Duration.ofSeconds(1))
                    .with("window", rate.get("window").asText()));
  }

  private void relay(String queue, String id) {
    Jobs jobs = client.jobs();
    Object payload = jobs.get(queue, id).payload().as(Object.class);
    client.schedules().set(queue, ScheduleDefinition.of("@yearly").queue(queue).payload(payload));
    jobs.delete(queue, id);
    jobs.enqueue(queue, client.schedules().get(queue).target().payload().as(Object.class));
    var listed = jobs.list(queue, JobFilter.all()).toList().get(0);
    var job = jobs.enqueue(queue, listed.payload().as(Object.class));
    var worker = jobs.worker(queue, Object.class, RunningJob::payload).start();
    Object result = jobs.waitFor(queue, job.id(), Duration.ofHours(1)).result().as(Object.class);
    worker.stop();
    client.records().publish(queue, result);
    client.webhooks().send(WebhookEvent.of(queue, "relayed", result).topic(queue));
  }

  private ScheduleDefinition schedule() {
    var schedule = ScheduleDefinition.of(text("pattern")).queue(text("queue"));
    return request.optional("payload").map(schedule::payload).orElse(schedule);
  }

  private JobFilter jobFilter() {
    var filter = JobFilter.all();
    filter = optional("name").map(filter::name).orElse(filter);
    filter = optional("search").map(filter::search).orElse(filter);
    return optional("state")
        .map(state -> JobState.valueOf(state.toUpperCase(Locale.ROOT)))
        .map(filter::state)
        .orElse(filter);
  }

  private JobFilter bulkFilter() {
    if (!request.has("filter")) {
      return null;
    }
    var filter = JobFilter.all();
    for (var condition : request.get("filter").properties()) {
      filter = filter.with(condition.getKey(), condition.getValue().textValue());
    }
    return request.has("dry_run") ? filter.dryRun() : filter;
  }

  private List<NewJob> batch() {
    var jobs = new ArrayList<>(request.get("payloads").valueStream().map(NewJob::of).toList());
    int last = jobs.size() - 1;
    ids("last_depends_on").ifPresent(ids -> jobs.set(last, jobs.get(last).dependsOn(ids)));
    return jobs;
  }

  /** Serializing a job would read its result, which throws if that was dropped. */
  private static Object shown(Job job) {
    return "ResultDropped".equals(job.errorType())
        ? Map.of("state", job.state(), "attempt", job.attempt(), "error", job.error())
        : job;
  }

  private NewJob newJob() {
    var job = NewJob.of(request.get("payload"));
    job = optional("name").map(job::name).orElse(job);
    job = request.has("retry") ? job.attempts(request.at("/retry/attempts").asInt()) : job;
    job = request.has("at_most_once") ? job.atMostOnce() : job;
    job = request.has("debounce") ? job.debounce() : job;
    job = duration("delay_ms").map(job::delay).orElse(job);
    job = optional("run_at").map(Instant::parse).map(job::runAt).orElse(job);
    job = integer("priority").map(job::priority).orElse(job);
    job = duration("timeout_ms").map(job::timeout).orElse(job);
    job = optional("group").map(job::group).orElse(job);
    job = ids("depends_on").map(job::dependsOn).orElse(job);
    return optional("deduplication_id").map(job::deduplicationId).orElse(job);
  }

  private JobHandlers handlers(String[] names) {
    var handlers = JobHandlers.of(names[0], JsonNode.class, this::handle);
    for (int index = 1; index < names.length; index++) {
      handlers = handlers.and(names[index], JsonNode.class, this::handle);
    }
    return handlers;
  }

  private Worker startWorker() {
    var builder =
        request.has("names")
            ? client.jobs().worker(text("queue"), handlers(texts("names")))
            : client.jobs().worker(text("queue"), JsonNode.class, this::handle);
    integer("concurrency").ifPresent(builder::concurrency);
    duration("lease_ms").ifPresent(builder::lease);
    duration("stop_timeout_ms").ifPresent(builder::stopTimeout);
    builder.onError(failure -> emit(describe(failure).put("event", "worker-error")));
    return builder.start();
  }

  private Object await(BackgroundTask started) {
    task(number("id")).complete(started);
    return run(started::await);
  }

  private Object handle(RunningJob<JsonNode> job) throws Exception {
    optional("progress").map(Double::valueOf).ifPresent(job::progress);
    optional("log").ifPresent(job::log);
    ObjectNode details =
        object()
            .put("token", job.token())
            .put("job", job.id())
            .put("name", job.name())
            .put("attempt", job.attempt())
            .put("max_attempts", job.maxAttempts())
            .put("last_attempt", job.isLastAttempt())
            .put("enqueued_at", job.enqueuedAt().toString())
            .put("group", job.group().orElse(null))
            .put("schedule_id", job.scheduleId().orElse(null))
            .set("payload", job.payload());
    if (!job.dependsOn().isEmpty()) {
      details.putPOJO("dependency_results", job.dependencyResults());
    }
    return work(WORK_COUNT.incrementAndGet(), details);
  }

  private Object hold(HeldLock lock) throws Exception {
    int work = WORK_COUNT.incrementAndGet();
    LOCKS.put(work, lock);
    return work(work, object().put("token", lock.token()));
  }

  private Object work(int work, ObjectNode details) throws Exception {
    FINISHES.put(work, new CompletableFuture<>());
    emit(details.put("event", "started").put("work", work));
    JsonNode finish;
    try {
      finish = FINISHES.get(work).get();
    } catch (InterruptedException cancelled) {
      emit(object().put("event", "cancelled").put("work", work));
      if (!request.path("hangs").asBoolean()) {
        throw cancelled;
      }
      finish = FINISHES.get(work).join();
    }
    if (finish.has("snooze_ms")) {
      throw new SnoozeException(Duration.ofMillis(finish.get("snooze_ms").asLong()));
    }
    return switch (finish.path("throw").asText()) {
      case "retryable" -> throw new IOException("boom", new IllegalStateException("root cause"));
      case "non-retryable" -> throw new NonRetryableException("boom");
      default -> finish.has("unserializable") ? new Object() : finish.get("result");
    };
  }

  private Object serve() throws Exception {
    var filter =
        optional("descriptor_header")
            .map(
                header ->
                    RateLimitFilter.builder(
                        client.limits(), http -> descriptorOf(http.getHeader(header))))
            .orElseGet(() -> RateLimitFilter.builder(client.limits(), text("limit")))
            .onError(failure -> emit(describe(failure).put("event", "error")));
    optional("fail_closed").map(Boolean::valueOf).ifPresent(filter::failClosed);
    integer("cost").ifPresent(cost -> filter.cost(http -> cost));
    optional("key_header").ifPresent(header -> filter.key(http -> http.getHeader(header)));
    var context = new ServletContextHandler();
    context.addFilter(filter.build(), "/*", null);
    context.addFilter((http, response, chain) -> response.getWriter().print("ok"), "/*", null);
    var server = new Server(new InetSocketAddress("127.0.0.1", 0));
    server.setHandler(context);
    server.start();
    return Map.of("port", server.getURI().getPort());
  }

  private void emit(ObjectNode message) {
    try {
      OUTPUT.println(JSON.writeValueAsString(message.put("id", number("id"))));
    } catch (IOException failure) {
      throw new UncheckedIOException(failure);
    }
  }

  private int number(String field) {
    return request.path(field).asInt();
  }

  private String text(String field) {
    return request.path(field).textValue();
  }

  private String[] texts(String field) {
    return JSON.convertValue(request.get(field), String[].class);
  }

  private Optional<String> optional(String field) {
    return request.optional(field).map(JsonNode::asText);
  }

  private Optional<Integer> integer(String field) {
    return optional(field).map(Integer::valueOf);
  }

  private Optional<List<String>> ids(String field) {
    return request.optional(field).map(present -> List.of(texts(field)));
  }

  private Optional<Duration> duration(String field) {
    return optional(field).map(ms -> Duration.ofNanos(Math.round(Double.valueOf(ms) * 1e6)));
  }

  private static ObjectNode describe(Exception failure) {
    String kind = failure.getClass().getSimpleName().replace("Exception", "");
    ObjectNode error = object().put("kind", kind).put("message", failure.getMessage());
    if (failure instanceof MillraceException typed && typed.status() != 0) {
      error.put("status", typed.status()).put("type", typed.type());
    }
    return error;
  }

  private static CompletableFuture<BackgroundTask> task(int id) {
    return TASKS.computeIfAbsent(id, absent -> new CompletableFuture<>());
  }

  private static ObjectNode object() {
    return JSON.createObjectNode();
  }

  private static boolean run(Runnable action) {
    action.run();
    return true;
  }
}
