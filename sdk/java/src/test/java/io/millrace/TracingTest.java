package io.millrace;

import static io.millrace.FakeBroker.inBackground;
import static io.opentelemetry.api.common.AttributeKey.longKey;
import static io.opentelemetry.api.common.AttributeKey.stringKey;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import com.fasterxml.jackson.databind.JsonNode;
import io.opentelemetry.api.GlobalOpenTelemetry;
import io.opentelemetry.api.common.Attributes;
import io.opentelemetry.api.trace.SpanKind;
import io.opentelemetry.api.trace.StatusCode;
import io.opentelemetry.sdk.OpenTelemetrySdk;
import io.opentelemetry.sdk.testing.exporter.InMemorySpanExporter;
import io.opentelemetry.sdk.trace.SdkTracerProvider;
import io.opentelemetry.sdk.trace.data.SpanData;
import io.opentelemetry.sdk.trace.export.SimpleSpanProcessor;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(60)
class TracingTest {
  private static final String TRACE_ID = "0af7651916cd43dd8448eb211c80319c";
  private static final String PARENT_ID = "b7ad6b7169203331";

  @AutoClose private final FakeBroker broker = new FakeBroker();
  private final Jobs jobs = broker.client.jobs();
  private final InMemorySpanExporter exporter = InMemorySpanExporter.create();

  @AfterEach
  void unregister() {
    GlobalOpenTelemetry.resetForTest();
  }

  private void register() {
    var provider =
        SdkTracerProvider.builder().addSpanProcessor(SimpleSpanProcessor.create(exporter));
    OpenTelemetrySdk.builder().setTracerProvider(provider.build()).buildAndRegisterGlobal();
  }

  private void startJob(JobHandler<Json> handler) throws Exception {
    jobs.worker("emails", Json.class, handler).lease(Duration.ofHours(1)).start();
    String job = "{'id':'1','token':1,'traceparent':'00-%s-%s-01','tracestate':'a=b'}";
    broker.next().respond(200, "{'jobs':[" + job.formatted(TRACE_ID, PARENT_ID) + "]}");
  }

  private List<SpanData> awaitReport() throws Exception {
    broker.next().reject(404, "queue-not-found");
    return exporter.getFinishedSpanItems();
  }

  private JsonNode enqueueBatch() throws Exception {
    var call = inBackground(() -> jobs.enqueueMany("emails", List.of(1, 2)));
    JsonNode lastJob = broker.next().respond(200, "{'jobs':[]}").json().at("/jobs/1");
    call.get();
    return lastJob;
  }

  private static Attributes attributes(String operation, String queue, String id) {
    return Attributes.builder()
        .put("messaging.system", "millrace")
        .put("messaging.destination.name", queue)
        .put("messaging.operation.name", operation)
        .put("messaging.operation.type", operation)
        .put("messaging.message.id", id)
        .build();
  }

  @Test
  void addsItsSpanToAWebhookEvent() throws Exception {
    register();
    var call = inBackground(() -> broker.client.webhooks().send(WebhookEvent.of("ann", "paid", 1)));
    JsonNode header = broker.next().respond(200, "{'records':[{}]}").json().at("/headers/3");
    call.get();
    SpanData span = exporter.getFinishedSpanItems().get(0);
    assertEquals("send webhook-events", span.getName());
    assertEquals("traceparent", header.get("key").asText());
    assertEquals(span.getSpanId(), header.get("value").asText().split("-")[2]);
  }

  @Test
  void letsTheApplicationRegisterAfterTheFirstCall() throws Exception {
    assertFalse(enqueueBatch().has("traceparent"));
    register();
    String traceparent = enqueueBatch().path("traceparent").asText();
    SpanData span = exporter.getFinishedSpanItems().get(0);
    assertEquals(span.getSpanId(), traceparent.split("-")[2]);
    assertEquals(2, span.getAttributes().get(longKey("messaging.batch.message_count")));
  }

  @Test
  void continuesTheTraceOfAJobIntoTheJobsThatItEnqueues() throws Exception {
    register();
    startJob(job -> jobs.enqueue("receipts", 1));
    JsonNode enqueued = broker.next().respond(200, "{'id':'2'}").json();
    List<SpanData> spans = awaitReport();
    SpanData send = spans.get(0);
    SpanData process = spans.get(1);

    assertEquals(
        List.of("process emails", SpanKind.CONSUMER, PARENT_ID),
        List.of(process.getName(), process.getKind(), process.getParentSpanId()));
    assertEquals(
        List.of("send receipts", SpanKind.PRODUCER, process.getSpanId()),
        List.of(send.getName(), send.getKind(), send.getParentSpanId()));
    assertEquals(attributes("process", "emails", "1").asMap(), process.getAttributes().asMap());
    assertEquals(attributes("send", "receipts", "2").asMap(), send.getAttributes().asMap());
    assertEquals(
        "00-" + TRACE_ID + "-" + send.getSpanId() + "-01", enqueued.path("traceparent").asText());
    assertEquals("a=b", enqueued.path("tracestate").asText());
  }

  @Test
  void marksAFailedEnqueueAndAFailedAttemptAsErrors() throws Exception {
    register();
    startJob(job -> jobs.enqueue("receipts", 1));
    broker.next().reject(404, "queue-not-found");
    List<SpanData> spans = awaitReport();
    assertEquals(2, spans.size());
    for (SpanData span : spans) {
      assertEquals(StatusCode.ERROR, span.getStatus().getStatusCode());
      assertEquals(
          "io.millrace.QueueNotFoundException", span.getAttributes().get(stringKey("error.type")));
    }
  }

  @Test
  void doesNotMarkASnoozeAsAnError() throws Exception {
    register();
    startJob(
        job -> {
          throw new SnoozeException(Duration.ZERO);
        });
    assertEquals(StatusCode.UNSET, awaitReport().get(0).getStatus().getStatusCode());
  }
}
