package io.millrace;

import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.MissingNode;
import java.util.Locale;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * An error response (RFC 9457). The type has no URN prefix, and is null unless a broker sent it.
 */
record Problem(int status, String type, String detail) {
  private static final Pattern FIELD =
      Pattern.compile("^the request body at (\\S+)|\\b[a-z]+(_[a-z]+)+\\b");
  private static final Pattern WORD_START = Pattern.compile("_([a-z])");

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
    String type = fields.path("type").asText();
    if (!type.startsWith("urn:millrace:")) {
      return new Problem(status, null, "unexpected response with HTTP status " + status);
    }
    String detail = fields.path("detail").asText(fields.path("title").asText());
    return new Problem(status, type.replace("urn:millrace:problem:", ""), detail);
  }

  /** Returns the name of the setter for a field, such as retryDelay for {@code retry/delay_ms}. */
  static String optionAt(String path) {
    // A path starts with an index if the client has combined several calls.
    String name =
        path.replaceAll("^\\d+/|^target/|retry/(?=attempts|stalls)|_ms$", "")
            .replace("retry/", "retry_")
            .replaceAll("^for$", "duration")
            .replaceAll("/(\\d+)\\b", "[$1]")
            .replace('/', '.');
    return WORD_START.matcher(name).replaceAll(start -> start.group(1).toUpperCase(Locale.ROOT));
  }

  /**
   * Names setters instead of the fields of an invalid request. A word stays if it is also a value
   * in the request.
   */
  Problem inOptionNames(Call call) {
    if (status != 400) {
      return this;
    }
    String request = call.target() + call.body;
    String values = request.replaceAll("[?&]\\w+=|\"\\w+\":", " ");
    String text =
        FIELD
            .matcher(detail.replaceAll("_ms must be [<>]=? \\d+$", "$0 ms"))
            .replaceAll(
                match -> {
                  boolean isField =
                      request.contains(match.group()) && !values.contains(match.group());
                  String path = isField ? match.group() : match.group(1);
                  return path == null ? "$0" : Matcher.quoteReplacement(optionAt(path));
                });
    return new Problem(status, type, text);
  }

  boolean isRetriable() {
    return status == 408
        || (status >= 502 && status <= 504)
        || "idempotency-key-in-progress".equals(type);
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
    // Callers act on these errors, but only a broker knows the state of a resource.
    if (type == null && (status == 404 || status == 409 || status == 412)) {
      return new MillraceException(this);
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
