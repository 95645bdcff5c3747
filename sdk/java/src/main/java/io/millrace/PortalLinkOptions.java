package io.millrace;

import java.time.Duration;
import java.util.List;
import java.util.Map;

/** The settings of a portal link. Immutable: each setter returns a copy. */
public final class PortalLinkOptions extends Fields<PortalLinkOptions> {
  private PortalLinkOptions(Map<String, Object> values) {
    super(values, PortalLinkOptions::new);
  }

  /** Returns the default settings. */
  public static PortalLinkOptions defaults() {
    return new PortalLinkOptions(Map.of());
  }

  /** Sets the topics that hold your events. Default: {@code webhook-events}. */
  public PortalLinkOptions topics(String... topics) {
    return with("topics", List.of(topics));
  }

  /** Sets the event types that the portal offers. Default: the tenant types them in. */
  public PortalLinkOptions eventTypes(String... types) {
    return with("event_types", List.of(types));
  }

  /** Sets how long the link is valid: 1 s to 24 hours. Default: 1 hour. */
  public PortalLinkOptions ttl(Duration ttl) {
    return with("ttl_ms", ttl);
  }

  /**
   * Sets a field of the webhooks that the tenant creates.
   *
   * @param field the name in the HTTP reference, such as {@code timeout_ms}
   */
  public PortalLinkOptions endpointSetting(String field, Object value) {
    return withNested("endpoint_settings", field, value);
  }
}
