package io.millrace;

import static io.millrace.FakeBroker.inBackground;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import io.millrace.FakeBroker.Request;
import jakarta.servlet.AsyncContext;
import jakarta.servlet.ServletRequest;
import java.net.InetSocketAddress;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandlers;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.function.Consumer;
import org.eclipse.jetty.ee10.servlet.ServletContextHandler;
import org.eclipse.jetty.server.Server;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

@Timeout(60)
class RateLimitFilterTest {
  @AutoClose private final FakeBroker broker = new FakeBroker();

  @AutoClose("stop")
  private final Server jetty = new Server(new InetSocketAddress("127.0.0.1", 0));

  private final HttpClient browser = HttpClient.newHttpClient();
  private final List<MillraceException> errors = new CopyOnWriteArrayList<>();
  private final RateLimitFilter.Builder filter =
      RateLimitFilter.builder(broker.client.limits(), "api").onError(errors::add);

  private void serve(Consumer<ServletRequest> endpoint) throws Exception {
    var context = new ServletContextHandler();
    context.addFilter(filter.build(), "/*", null);
    context.addFilter((request, response, chain) -> endpoint.accept(request), "/*", null);
    jetty.setHandler(context);
    jetty.start();
    // A check has only 1 s, so load the client's classes first.
    inBackground(() -> broker.next().respond(200, "{}"));
    broker.client.limits().get("api");
  }

  private Future<HttpResponse<Void>> get() {
    return browser.sendAsync(
        HttpRequest.newBuilder(jetty.getURI()).build(), BodyHandlers.discarding());
  }

  @Test
  void deniesWithTheHeadersOfTheBroker() throws Exception {
    serve(request -> {});
    var response = get();
    Request check = broker.next();
    check.respond(200, "{'results':[{'allowed':false,'headers':{'Retry-After':'20'}}]}");
    assertEquals("127.0.0.1", check.json().at("/0/key").asText());
    assertEquals(429, response.get().statusCode());
    assertEquals(List.of("20"), response.get().headers().allValues("Retry-After"));
  }

  @ParameterizedTest
  @CsvSource({
    "false, 503, 200",
    "true, 503, 503",
    "false, 500, 200",
    "false, 401, 503",
    "false, 404, 503",
    "false, 429, 503",
    "false, 400, 503"
  })
  void reportsAFailedCheck(boolean failsClosed, int brokerStatus, int status) throws Exception {
    filter.failClosed(failsClosed);
    serve(request -> {});
    var response = get();
    broker.next().reject(brokerStatus, "any");
    assertEquals(status, response.get().statusCode());
    assertEquals(List.of(brokerStatus), errors.stream().map(MillraceException::status).toList());
  }

  @Test
  void holdsAConcurrencySlotUntilAnAsyncRequestCompletes() throws Exception {
    var started = new LinkedBlockingQueue<AsyncContext>();
    serve(request -> started.add(request.startAsync()));
    get();
    broker.next().respond(200, "{'results':[{'allowed':true,'lease':'slot'}]}");
    AsyncContext running = started.take();
    var denied = get();
    var check = broker.next().respond(200, "{'results':[{'allowed':false}]}");
    assertFalse(check.json().get(0).has("lease"));
    assertEquals(429, denied.get().statusCode());
    inBackground(Executors.callable(running::complete));
    var release = broker.next().respond(200, "{'results':[{'allowed':true}]}");
    assertEquals("slot", release.json().at("/0/lease").asText());
  }
}
