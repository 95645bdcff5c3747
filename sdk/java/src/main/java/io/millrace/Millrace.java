package io.millrace;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.lang.System.Logger;
import java.lang.management.ManagementFactory;
import java.net.URI;
import java.net.URISyntaxException;
import java.net.http.HttpClient;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import java.util.UUID;
import javax.net.ssl.SSLContext;

/**
 * A client for the built-in services of a Millrace cluster. It is thread-safe: create one and share
 * it.
 *
 * <pre>{@code
 * try (var millrace = Millrace.connect()) {
 *   long views = millrace.counters().increment("web", "home");
 * }
 * }</pre>
 *
 * <p>Calls block, fail over between brokers, and throw the unchecked {@link MillraceException}. A
 * key, group, tenant or counter name is a string, an integer or a UUID, and is sent as text.
 */
public final class Millrace implements AutoCloseable {
  /** Containers can share both a host name and a process ID. */
  private static final String PROCESS_SUFFIX = UUID.randomUUID().toString().substring(0, 8);

  static final Logger LOG = System.getLogger("io.millrace");

  private final Transport transport;

  private Millrace(Transport transport) {
    this.transport = transport;
  }

  /**
   * Creates a client with default settings. It opens no connection until the first call.
   *
   * @param urls the brokers. Default: {@code $MILLRACE_URL}, or {@code http://127.0.0.1:9644}
   */
  public static Millrace connect(String... urls) {
    return builder().urls(urls).build();
  }

  /** Returns a builder for a client with credentials, TLS or other timeouts. */
  public static Builder builder() {
    return new Builder();
  }

  /** Returns the rate limits of the default domain. */
  public Limits limits() {
    return limits(null);
  }

  /** Returns the rate limits of a domain, which is a namespace with its own ACLs. */
  public Limits limits(String domain) {
    return new Limits(transport, domain);
  }

  /** Returns the calls for durable counters. */
  public Counters counters() {
    return new Counters(transport, null);
  }

  /** Returns the calls for distributed locks and leader election. */
  public Locks locks() {
    return new Locks(transport);
  }

  /** Returns the calls that create and inspect job queues. */
  public Queues queues() {
    return new Queues(transport);
  }

  /** Returns the calls that enqueue, inspect and run jobs. */
  public Jobs jobs() {
    return new Jobs(transport, null);
  }

  /** Returns the calls for cron schedules. */
  public Schedules schedules() {
    return new Schedules(transport);
  }

  /** Returns the calls that publish records. */
  public Records records() {
    return new Records(transport);
  }

  /** Returns the calls for webhooks. */
  public Webhooks webhooks() {
    return new Webhooks(transport);
  }

  /**
   * Stops this client's workers and elections without a grace period. To let running jobs finish,
   * close their worker first. Locks that are still held count as lost, and expire after their TTL.
   * Later calls fail.
   */
  @Override
  public void close() {
    transport.close();
  }

  /** Returns the default owner of locks and jobs, such as {@code 4711@web-1:9f3c01ab}. */
  static String processName() {
    return ManagementFactory.getRuntimeMXBean().getName() + ":" + PROCESS_SUFFIX;
  }

  /** The settings of a client. An invalid value throws {@link InvalidRequestException}. */
  public static final class Builder {
    private List<String> urls = List.of();
    private String authorization;
    private Path ca;
    private Path certificate;
    private Path key;
    private SSLContext sslContext;
    private Duration requestTimeout = Duration.ofSeconds(5);
    private Duration retryTimeout = Duration.ofSeconds(15);
    private Duration checkTimeout = Duration.ofSeconds(1);
    private Codec codec = Codec.DEFAULT;
    private boolean isRouting = true;

    private Builder() {}

    /**
     * Sets the brokers. Default: the comma-separated URLs in {@code $MILLRACE_URL}, or {@code
     * http://127.0.0.1:9644}.
     */
    public Builder urls(String... urls) {
      this.urls = List.of(urls);
      return this;
    }

    /** Authenticates with an API key or a JWT. */
    public Builder token(String token) {
      // HttpClient would reject such a header too, but with the token in its message.
      Arguments.require(
          token != null && token.strip().matches("\\p{Graph}+"),
          "the token must be one or more printable ASCII characters");
      authorization = "Bearer " + token.strip();
      return this;
    }

    /** Authenticates with a username and password. */
    public Builder login(String username, String password) {
      authorization =
          "Basic "
              + Base64.getEncoder().encodeToString((username + ":" + password).getBytes(UTF_8));
      return this;
    }

    /** Trusts only the CAs in a PEM file. Default: the JVM's trust store. */
    public Builder caCertificate(Path file) {
      ca = file;
      return this;
    }

    /** Authenticates with mutual TLS. Both files are PEM, and the key is unencrypted PKCS #8. */
    public Builder clientCertificate(Path certificateFile, Path keyFile) {
      certificate = certificateFile;
      key = keyFile;
      return this;
    }

    /** Uses your own TLS context, such as one from a key store, instead of PEM files. */
    public Builder sslContext(SSLContext context) {
      sslContext = context;
      return this;
    }

    /** Sets the timeout of one attempt, including the response body. Default: 5 s. */
    public Builder requestTimeout(Duration timeout) {
      requestTimeout = Arguments.duration("requestTimeout", timeout, Duration.ofMillis(1));
      return this;
    }

    /**
     * Sets how long a call retries before it throws {@link UnavailableException}. Zero disables
     * retries. Default: 15 s.
     */
    public Builder retryTimeout(Duration timeout) {
      retryTimeout = Arguments.duration("retryTimeout", timeout, Duration.ZERO);
      return this;
    }

    /** Sets how long a rate limit check may take, including its retries. Default: 1 s. */
    public Builder checkTimeout(Duration timeout) {
      checkTimeout = Arguments.duration("checkTimeout", timeout, Duration.ofMillis(1));
      return this;
    }

    /** Sets whether calls go directly to the leader of their partition. Default: true. */
    public Builder routing(boolean isEnabled) {
      isRouting = isEnabled;
      return this;
    }

    /**
     * Sets the mapper for job payloads and results. The default supports {@code java.time} and
     * ignores unknown fields.
     */
    public Builder objectMapper(ObjectMapper mapper) {
      codec = new Codec(mapper);
      return this;
    }

    /**
     * Creates the client. It opens no connection until the first call. For the brokers in {@code
     * $MILLRACE_URL}, the credentials and the CA default to the variables that {@code millrace user
     * create --preset} prints.
     */
    public Millrace build() {
      String configured =
          urls.isEmpty()
              ? System.getenv().getOrDefault("MILLRACE_URL", "")
              : String.join(",", urls);
      List<String> brokers =
          configured.isBlank() && urls.isEmpty()
              ? List.of("http://127.0.0.1:9644")
              : Arrays.stream(configured.split(",", -1)).map(Builder::baseUrl).toList();
      HttpClient.Builder http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1);
      String encodedCa = variable("MILLRACE_CA_BASE64", brokers);
      if (sslContext != null) {
        http.sslContext(sslContext);
      } else if (ca != null || encodedCa != null || certificate != null) {
        http.sslContext(Tls.context(ca, encodedCa, certificate, key));
      }
      boolean hasCredentials = authorization != null || certificate != null;
      return new Millrace(
          new Transport(
              http.build(),
              brokers,
              hasCredentials ? authorization : authorizationFromEnvironment(brokers),
              requestTimeout,
              retryTimeout,
              checkTimeout,
              codec,
              isRouting));
    }

    private static String authorizationFromEnvironment(List<String> brokers) {
      String token = variable("MILLRACE_API_KEY", brokers);
      if (token != null) {
        return new Builder().token(token).authorization;
      }
      String username = variable("MILLRACE_USERNAME", brokers);
      String password = System.getenv().getOrDefault("MILLRACE_PASSWORD", "");
      return username == null ? null : new Builder().login(username, password).authorization;
    }

    /** Reads a credential or the CA, which are only for the brokers in {@code $MILLRACE_URL}. */
    private static String variable(String name, List<String> brokers) {
      String listed = System.getenv().getOrDefault("MILLRACE_URL", "");
      String value = System.getenv().getOrDefault(name, "");
      boolean applies = List.of(listed.strip().split("/*\\s*(,\\s*|$)")).containsAll(brokers);
      return applies && !value.isEmpty() ? value : null;
    }

    /** Validates a URL. The error omits the URL, because it may contain a password. */
    private static String baseUrl(String text) {
      String url = text.strip().replaceAll("/+$", "");
      String requirement =
          "a broker URL must look like http://host:9644; pass credentials to token or login";
      try {
        var uri = new URI(url);
        Arguments.require(
            url.matches("https?://[^@?#]+") && uri.getHost() != null && uri.getPort() <= 65_535,
            requirement);
        return url;
      } catch (URISyntaxException malformed) {
        throw Arguments.invalid(requirement);
      }
    }
  }
}
