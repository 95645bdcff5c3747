package io.millrace;

import static io.millrace.FakeBroker.inBackground;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.millrace.FakeBroker.Request;
import java.util.List;
import java.util.concurrent.Callable;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(60)
class KeysTest {
  @AutoClose private final FakeBroker broker = new FakeBroker();
  private final Millrace client = broker.client;

  @Test
  void scopesACallersKeyAsTheOtherSdksDo() throws Exception {
    String hash = "07766464284f62ed3caef7c24aed2f4036271118990781f105820b25c986ca2b";
    assertEquals("job:" + hash, sent(() -> client.jobs().enqueue("5", 1, 17)).idempotencyKey());
    assertEquals(
        "job:" + hash,
        sent(() -> client.jobs().enqueueMany("5", List.of(1), 17L)).idempotencyKey());
    assertEquals(
        "record:" + hash, sent(() -> client.records().publish("5", 1, "17")).idempotencyKey());
    assertEquals(
        "counter:a938e853cf55279214fad912b060a9caf2de5e21a4400acf8db82f6f0014a317",
        sent(() -> client.counters().increment("a", 5, 1, 17)).idempotencyKey());
    var event = WebhookEvent.of(5, "paid", 1);
    assertEquals(
        "event:" + hash, sent(() -> client.webhooks().send(event.id(17))).idempotencyKey());
    var keyed = sent(() -> client.webhooks().send(event.idempotencyKey(17)));
    assertEquals("msg_" + hash.substring(0, 32), keyed.json().at("/headers/2/value").asText());
  }

  @Test
  void sendsIntegersAsTextAndRejectsOtherTypes() throws Exception {
    var record = NewRecord.of(List.of(1)).key(7).header("a", new byte[] {97});
    String expected = "{'value':'[1]','key':'7','headers':[{'key':'a','value':{'base64':'YQ=='}}]}";
    assertEquals(
        expected, sent(() -> client.records().publish("a", record)).body().replace('"', '\''));
    assertEquals("7", sent(() -> client.limits().check("a", 7)).json().at("/0/key").textValue());
    assertEquals("7", NewJob.of(1).group(7).values.get("group"));
    assertThrows(InvalidRequestException.class, () -> NewJob.of(1).group(1.5));
    assertThrows(InvalidRequestException.class, () -> WebhookEvent.of(5, "paid", 1).id("a.b"));
  }

  @Test
  void readsAMissingCounterAsZero() throws Exception {
    var value = inBackground(() -> client.counters().get("a", 7));
    String body = "{'type':'urn:millrace:problem:not-found','detail':'counter 7 does not exist'}";
    broker.next().respond(404, body);
    assertEquals(0, value.get());
  }

  private Request sent(Callable<?> call) throws Exception {
    inBackground(call);
    return broker.next().reject(403, "forbidden");
  }
}
