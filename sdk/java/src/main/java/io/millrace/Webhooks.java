package io.millrace;

import java.time.Duration;
import java.util.Map;
import java.util.stream.Stream;

/**
 * Webhooks, which deliver the records of topics to URLs. A call that names an unknown webhook
 * throws {@link NotFoundException}.
 */
public final class Webhooks {
  /** The longest time for which the broker waits for a receiver. */
  private static final Duration RECEIVER_TIMEOUT_MAX = Duration.ofSeconds(30);

  private record Replayed(long offsets) {}

  private final Transport transport;

  Webhooks(Transport transport) {
    this.transport = transport;
  }

  /**
   * Creates or replaces a webhook. Store a generated {@link Webhook#secret}: it is returned once.
   */
  public Webhook set(String id, WebhookDefinition definition) {
    return transport.call("PUT", "/v1/webhooks/%s", id).body(definition.values).read(Webhook.class);
  }

  /** Returns a webhook with its delivery state. */
  public Webhook get(String id) {
    return transport.call("GET", "/v1/webhooks/%s", id).read(Webhook.class);
  }

  /** Returns the webhooks that you may describe, sorted by name. */
  public Stream<Webhook> list() {
    return transport.call("GET", "/v1/webhooks").list("webhooks", Webhook.class);
  }

  /** Deletes a webhook and discards its pending retries. */
  public void delete(String id) {
    transport.call("DELETE", "/v1/webhooks/%s", id).send();
  }

  /** Stops deliveries until you resume the webhook. New records wait in their topics. */
  public Webhook pause(String id) {
    return transport.call("POST", "/v1/webhooks/%s/pause", id).read(Webhook.class);
  }

  /** Continues the deliveries of a paused or disabled webhook where they stopped. */
  public Webhook resume(String id) {
    return transport.call("POST", "/v1/webhooks/%s/resume", id).read(Webhook.class);
  }

  /**
   * Sends one signed sample event to the receiver. A failed delivery is a result, not an exception.
   */
  public Webhook.TestResult test(String id) {
    return transport
        .call("POST", "/v1/webhooks/%s/test", id)
        .body(Map.of())
        .repeat(Call.Repeat.NEVER)
        .longPoll(RECEIVER_TIMEOUT_MAX)
        .read(Webhook.TestResult.class);
  }

  /** Returns the delivery attempts of a webhook, newest first. */
  public Stream<Webhook.Attempt> attempts(String id) {
    return transport
        .call("GET", "/v1/webhooks/%s/attempts", id)
        .list("attempts", Webhook.Attempt.class);
  }

  /** Delivers records again, and returns the number of selected offsets. */
  public long replay(String id, Replay selection) {
    return transport
        .call("POST", "/v1/webhooks/%s/replay", id)
        .body(selection.values)
        .read(Replayed.class)
        .offsets();
  }
}
