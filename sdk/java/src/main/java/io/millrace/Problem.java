package io.millrace;

import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.MissingNode;

/** An error response (RFC 9457). The type has no URN prefix. */
record Problem(int status, String type, String detail) {
  /** Describes a failure that the client detected. */
  static Problem local(String detail) {
    return new Problem(0, null, detail);
  }

  static Problem parse(int status, String body) {
    JsonNode fields;
    try {
      fields = Codec.API.readTree(body);
    } catch (JsonProcessingException notFromBroker) {
      fields = MissingNode.getInstance();
    }
    String type = fields.path("type").textValue();
    String title = fields.path("title").asText("unexpected HTTP status " + status);
    return new Problem(
        status,
        type == null ? null : type.replace("urn:millrace:problem:", ""),
        fields.path("detail").asText(title));
  }

  boolean isRetriable() {
    return (status >= 502 && status <= 504) || "idempotency-key-in-progress".equals(type);
  }

  boolean isQuota() {
    return status == 429
        || (type != null && type.contains("too-many"))
        || ("not-counted".equals(type) && !detail.contains("overflow"));
  }

  MillraceException toException() {
    if (isQuota()) {
      return new QuotaExceededException(this);
    }
    return switch (status) {
      case 400, 415, 422 -> new InvalidRequestException(this);
      case 401 -> new AuthenticationException(this);
      case 403 -> new PermissionDeniedException(this);
      case 404 ->
          "queue-not-found".equals(type)
              ? new QueueNotFoundException(this)
              : new NotFoundException(this);
      case 409, 412 -> new ConflictException(this);
      case 413 -> new PayloadTooLargeException(this);
      default -> new MillraceException(this);
    };
  }
}
