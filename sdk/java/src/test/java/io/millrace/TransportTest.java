package io.millrace;

import static io.millrace.FakeBroker.inBackground;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.sun.net.httpserver.HttpExchange;
import io.millrace.FakeBroker.Request;
import java.net.http.HttpClient;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

@Timeout(60)
class TransportTest {
  @AutoClose private final FakeBroker broker = new FakeBroker();

  @Test
  void keepsTheKeyForRetriesAndReusesItsSlotForTheNextCall() throws Exception {
    Counters counters = broker.client.counters();
    var sum = inBackground(() -> counters.increment("web", "a") + counters.increment("web", "b"));
    String key = broker.next().reject(409, "idempotency-key-in-progress").idempotencyKey();
    assertTrue(key.matches("millrace-slot:[-0-9a-f]{36}:1"), key);
    assertEquals(key, broker.next().respond(200, "{'value':'1'}").idempotencyKey());
    assertEquals(
        key.replaceAll("1$", "2"), broker.next().respond(200, "{'value':'2'}").idempotencyKey());
    assertEquals(3, sum.get());
  }

  @Test
  void timesOutIfTheBodyStallsAfterTheHeaders() throws Exception {
    var settings = Millrace.builder().urls(broker.url).retryTimeout(Duration.ZERO);
    try (var client = settings.requestTimeout(Duration.ofSeconds(2)).build()) {
      var value = inBackground(() -> client.counters().get("web", "home"));
      HttpExchange exchange = broker.next().exchange();
      exchange.sendResponseHeaders(200, 100);
      exchange.getResponseBody().write('{');
      exchange.getResponseBody().flush();
      var failure = assertThrows(UnavailableException.class, () -> Threads.await(value));
      assertTrue(failure.detail().contains("timed out"), failure.detail());
    }
  }

  @Test
  void namesSettersInErrorsButKeepsValues() {
    var call =
        new Call(
            new Transport(
                HttpClient.newHttpClient(),
                List.of(broker.url),
                null,
                Duration.ZERO,
                Duration.ZERO,
                Duration.ZERO,
                Codec.DEFAULT,
                false),
            "PUT",
            "/v1/queues/%s",
            "dead_letter");
    call.body(Map.of("dead_letter", "a", "run_at", "b"));
    Map.of(
            "the request body at target/retry/delay_max_ms must be >= 0",
                "retryDelayMax must be >= 0 ms",
            "the request body at jobs/3/retry/attempts must be <= 100",
                "jobs[3].attempts must be <= 100",
            "the request body at 0/for must be a duration", "duration must be a duration",
            "queue dead_letter has a run_at: use token_bucket",
                "queue dead_letter has a runAt: use token_bucket")
        .forEach(
            (sent, shown) ->
                assertEquals(
                    shown, new Problem(400, "bad-request", sent).inOptionNames(call).detail()));
  }

  @Test
  void doesNotRepeatAnUnsafeRequestThatWasSent() throws Exception {
    var result = inBackground(() -> broker.client.webhooks().test("billing"));
    broker.next().exchange().close();
    assertThrows(UnavailableException.class, () -> Threads.await(result));
    assertTrue(broker.requests.isEmpty());
  }

  @Test
  void escapesNamesAndContinuesAfterAnEmptyPage() throws Exception {
    var counters = inBackground(() -> broker.client.counters().list("a/b %s").toList());
    broker.next().respond(200, "{'counters':[],'next':'x&y'}");
    Request last =
        broker.next().respond(200, "{'counters':[{'name':'z','value':'7'}],'next':null}");
    assertEquals(
        "/v1/counters/a%2Fb%20%25s?cursor=x%26y", last.exchange().getRequestURI().toString());
    assertEquals(List.of(new Counter("z", 7)), counters.get());
  }

  @Test
  void keepsTheInterruptStatus() {
    Thread.currentThread().interrupt();
    assertThrows(CallInterruptedException.class, () -> broker.client.queues().get("emails"));
    assertTrue(Thread.interrupted());
  }

  @ParameterizedTest
  @ValueSource(strings = {"http://ann:hidden@host", "http://ann:hidden @host", "host:9644", ""})
  void rejectsAnInvalidUrlWithoutRevealingIt(String url) {
    var failure = assertThrows(InvalidRequestException.class, () -> Millrace.connect(url));
    assertFalse(failure.detail().contains("hidden"));
    assertNull(failure.getCause());
  }
}
