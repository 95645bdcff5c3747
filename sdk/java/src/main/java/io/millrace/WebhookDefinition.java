package io.millrace;

import java.time.Duration;
import java.util.List;
import java.util.Map;

/** The settings of a webhook. Immutable: each setter returns a copy. */
public final class WebhookDefinition extends Fields<WebhookDefinition> {
  private WebhookDefinition(Map<String, Object> values) {
    super(values, WebhookDefinition::new);
  }

  /** Delivers the new records of the topics to a URL, at least once. */
  public static WebhookDefinition of(String url, String... topics) {
    return new WebhookDefinition(Map.of()).with("url", url).with("topics", List.of(topics));
  }

  /** Delivers only the events of one customer. You cannot change it later. Default: none. */
  public WebhookDefinition tenant(Object tenant) {
    return with("tenant", Arguments.key(tenant));
  }

  /** Sets whether a webhook without a tenant gets the events of all tenants. Default: false. */
  public WebhookDefinition allTenants(boolean getsAllTenants) {
    return with("all_tenants", getsAllTenants);
  }

  /**
   * Sets the topic for events about the webhook. Default with a tenant: its first topic plus {@code
   * .status}.
   */
  public WebhookDefinition statusTopic(String topic) {
    return with("status_topic", topic);
  }

  /** Delivers only these event types, such as {@code invoice.*}. Default: all records. */
  public WebhookDefinition eventTypes(String... types) {
    return with("event_types", List.of(types));
  }

  /** Sets the signing secret. Default: the existing secret, or a generated one. */
  public WebhookDefinition secret(String secret) {
    return with("secret", secret);
  }

  /** Sets extra HTTP headers for every delivery. */
  public WebhookDefinition headers(Map<String, String> headers) {
    return with("headers", Map.copyOf(headers));
  }

  /** Sets the delivery order: none, per key or per partition. */
  public WebhookDefinition ordering(Webhook.Ordering ordering) {
    return with("ordering", ordering);
  }

  /** Sets the maximum number of concurrent deliveries. Default: 10. */
  public WebhookDefinition concurrency(int requestCount) {
    return with("concurrency", requestCount);
  }

  /** Sets the timeout of each delivery: 100 ms to 30 s. Default: 15 s. */
  public WebhookDefinition timeout(Duration timeout) {
    return with("timeout_ms", timeout);
  }

  /** Sets the topic for undeliverable records. Default: the source topic plus {@code .dlq}. */
  public WebhookDefinition deadLetter(String topic) {
    return with("dead_letter", topic);
  }
}
