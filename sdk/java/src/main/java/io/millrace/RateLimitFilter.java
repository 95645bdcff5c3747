package io.millrace;

import static java.nio.charset.StandardCharsets.UTF_8;

import jakarta.servlet.AsyncEvent;
import jakarta.servlet.AsyncListener;
import jakarta.servlet.Filter;
import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletResponse;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.time.Duration;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.Map;
import java.util.Objects;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.IntFunction;
import java.util.function.ToIntFunction;

/**
 * A servlet filter that checks each request against a rate limit. It adds the {@code RateLimit} and
 * {@code RateLimit-Policy} headers, and responds to a denied request with 429 and {@code
 * Retry-After}. It frees the slot of a concurrency limit when the request ends.
 */
public final class RateLimitFilter implements Filter {
  private static final int KEY_LENGTH_MAX = 256;
  private static final Duration PROBE_INTERVAL = Duration.ofSeconds(1);

  private record Outage(UnavailableException cause, Throttle probes) {}

  /** The calls that check one request, and that free its slots. */
  private record Target(IntFunction<LimitResult> check, Consumer<String> release) {}

  private final Limits limits;
  private final String name;
  private final Function<HttpServletRequest, ?> keyOf;
  private final Function<HttpServletRequest, Map<String, String>> descriptorOf;
  private final ToIntFunction<HttpServletRequest> costOf;
  private final boolean failsClosed;
  private final Consumer<MillraceException> onError;

  private final Throttle logs = new Throttle(Duration.ofSeconds(10));
  private volatile Outage outage;

  private RateLimitFilter(Builder settings) {
    limits = settings.limits;
    name = settings.name;
    keyOf = settings.keyOf;
    descriptorOf = settings.descriptorOf;
    costOf = settings.costOf;
    failsClosed = settings.failsClosed;
    onError = Objects.requireNonNullElse(settings.onError, this::log);
  }

  /** Returns a builder for a filter that applies the named limit. Create the limit first. */
  public static Builder builder(Limits limits, String name) {
    return new Builder(limits, name, null);
  }

  /**
   * Returns a builder for a filter that applies every limit whose {@code match} the attributes of a
   * request satisfy. Attributes that are null are omitted.
   */
  public static Builder builder(
      Limits limits, Function<HttpServletRequest, Map<String, String>> descriptorOf) {
    return new Builder(limits, "by descriptor", descriptorOf);
  }

  @Override
  public void doFilter(ServletRequest request, ServletResponse response, FilterChain chain)
      throws IOException, ServletException {
    filter((HttpServletRequest) request, (HttpServletResponse) response, chain);
  }

  private void filter(HttpServletRequest request, HttpServletResponse response, FilterChain chain)
      throws IOException, ServletException {
    Target target = targetOf(request);
    LimitResult result;
    try {
      result = check(target, costOf.applyAsInt(request));
    } catch (MillraceException failure) {
      // Any other error, such as an unknown limit or a revoked key, would disable the limit for
      // good.
      boolean isOutage = failure instanceof UnavailableException || failure.status() >= 500;
      if (fallBack(failure, isOutage, response)) {
        chain.doFilter(request, response);
      }
      return;
    }
    if (result.error() != null
        && !fallBack(
            new UnavailableException(Problem.local(result.error())), result.allowed(), response)) {
      return;
    }
    result.headers().forEach(response::addHeader);
    if (!result.allowed()) {
      reject(response, 429, "Too Many Requests");
      return;
    }
    try {
      chain.doFilter(request, response);
    } finally {
      if (result.lease() != null) {
        afterRequest(request, () -> release(target, result.lease()));
      }
    }
  }

  private Target targetOf(HttpServletRequest request) {
    if (descriptorOf != null) {
      Map<String, String> descriptor = new HashMap<>(descriptorOf.apply(request));
      descriptor.values().removeIf(Objects::isNull);
      descriptor.replaceAll((attribute, value) -> truncate(value));
      return new Target(
          cost -> limits.checkDescriptor(descriptor, cost),
          lease -> limits.releaseDescriptor(descriptor, lease));
    }
    String key =
        shorten(
            Objects.requireNonNullElseGet(
                Arguments.key(keyOf.apply(request)), request::getRemoteAddr));
    return new Target(
        cost -> limits.check(name, key, cost), lease -> limits.release(name, key, lease));
  }

  /** Sends a check. In an outage, only occasional probes wait for the brokers. */
  private LimitResult check(Target target, int cost) {
    Outage ongoing = outage;
    if (ongoing != null && !ongoing.probes().tryPass()) {
      throw ongoing.cause();
    }
    Outage next = null;
    try {
      return target.check().apply(cost);
    } catch (UnavailableException failure) {
      next = new Outage(failure, new Throttle(PROBE_INTERVAL));
      // A first failure may concern only one broker, so only a failed probe delays the next one.
      if (ongoing != null) {
        next.probes().restart();
      }
      throw failure;
    } finally {
      outage = next;
    }
  }

  /** Reports a failed check. Returns true if the request may pass, and otherwise rejects it. */
  private boolean fallBack(
      MillraceException failure, boolean mayAllow, HttpServletResponse response)
      throws IOException {
    onError.accept(failure);
    if (mayAllow && !failsClosed) {
      return true;
    }
    response.setHeader("Retry-After", "1");
    reject(response, 503, "Service Unavailable");
    return false;
  }

  private void release(Target target, String lease) {
    try {
      target.release().accept(lease);
    } catch (MillraceException failure) {
      onError.accept(failure);
    }
  }

  private void log(MillraceException failure) {
    if (logs.tryPass()) {
      Millrace.LOG.log(Level.ERROR, "failed to apply rate limit {0}: {1}", name, failure);
    }
  }

  private static void afterRequest(ServletRequest request, Runnable action) {
    if (request.isAsyncStarted()) {
      request.getAsyncContext().addListener(new CompletionListener(action));
    } else {
      action.run();
    }
  }

  private static void reject(HttpServletResponse response, int status, String title)
      throws IOException {
    response.setStatus(status);
    response.setContentType("application/problem+json");
    response.getOutputStream().print(Codec.writeBody(Map.of("title", title, "status", status)));
  }

  /** Removes the middle of a long attribute. A hash would escape patterns with a wildcard. */
  private static String truncate(String value) {
    int edge = KEY_LENGTH_MAX / 2;
    return value.length() <= KEY_LENGTH_MAX
        ? value
        : value.substring(0, edge) + value.substring(value.length() - edge);
  }

  private static String shorten(String key) {
    if (key.length() <= KEY_LENGTH_MAX) {
      return key;
    }
    try {
      return HexFormat.of()
          .formatHex(MessageDigest.getInstance("SHA-256").digest(key.getBytes(UTF_8)));
    } catch (NoSuchAlgorithmException impossible) {
      throw new AssertionError("every JVM has SHA-256", impossible);
    }
  }

  /** Lets one caller pass per interval. */
  private static final class Throttle {
    private final Duration interval;
    private Deadline next = Deadline.after(Duration.ZERO);

    Throttle(Duration interval) {
      this.interval = interval;
    }

    synchronized boolean tryPass() {
      boolean isDue = next.hasPassed();
      if (isDue) {
        restart();
      }
      return isDue;
    }

    synchronized void restart() {
      next = Deadline.after(interval);
    }
  }

  /** Runs an action when an asynchronous request completes, also after a timeout or an error. */
  private record CompletionListener(Runnable action) implements AsyncListener {
    @Override
    public void onComplete(AsyncEvent event) {
      action.run();
    }

    @Override
    public void onStartAsync(AsyncEvent event) {
      event.getAsyncContext().addListener(this);
    }

    @Override
    public void onTimeout(AsyncEvent event) {}

    @Override
    public void onError(AsyncEvent event) {}
  }

  /** The settings of a rate limit filter. */
  public static final class Builder {
    private final Limits limits;
    private final String name;
    private final Function<HttpServletRequest, Map<String, String>> descriptorOf;
    private Function<HttpServletRequest, ?> keyOf = HttpServletRequest::getRemoteAddr;
    private ToIntFunction<HttpServletRequest> costOf = request -> 1;
    private boolean failsClosed;
    private Consumer<MillraceException> onError;

    private Builder(
        Limits limits,
        String name,
        Function<HttpServletRequest, Map<String, String>> descriptorOf) {
      this.descriptorOf = descriptorOf;
      this.limits = limits;
      this.name = name;
    }

    /**
     * Sets what to limit by. Long keys are hashed. Default, and for a null key: the client's
     * address.
     */
    public Builder key(Function<HttpServletRequest, ?> keyOf) {
      Arguments.require(descriptorOf == null, "a filter with a descriptor has no key");
      this.keyOf = keyOf;
      return this;
    }

    /** Sets the units of quota that a request uses. Default: 1. */
    public Builder cost(ToIntFunction<HttpServletRequest> costOf) {
      this.costOf = costOf;
      return this;
    }

    /**
     * Sets whether a request gets 503 during an outage, as it does after any other error. Default:
     * false, which lets the request pass.
     */
    public Builder failClosed(boolean failsClosed) {
      this.failsClosed = failsClosed;
      return this;
    }

    /**
     * Sets the callback for each failed check, such as in an outage or for an unknown limit.
     * Default: log an error, at most every 10 s.
     */
    public Builder onError(Consumer<MillraceException> callback) {
      onError = callback;
      return this;
    }

    /** Creates the filter. Register it with your servlet container. */
    public RateLimitFilter build() {
      return new RateLimitFilter(this);
    }
  }
}
