package io.millrace;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.InetSocketAddress;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;

/** An HTTP server that hands each request to the test, which responds when and how it chooses. */
final class FakeBroker implements AutoCloseable {
  record Request(HttpExchange exchange, String body) {
    JsonNode json() throws IOException {
      return Codec.API.readTree(body);
    }

    String idempotencyKey() {
      return exchange.getRequestHeaders().getFirst("Idempotency-Key");
    }

    /** Responds with JSON in which single quotes stand for double quotes. */
    Request respond(int status, String json) throws IOException {
      byte[] bytes = json.replace('\'', '"').getBytes(UTF_8);
      try (exchange) {
        exchange.sendResponseHeaders(status, bytes.length);
        exchange.getResponseBody().write(bytes);
      }
      return this;
    }

    Request reject(int status, String type) throws IOException {
      return respond(status, "{'type':'urn:millrace:problem:" + type + "','detail':'rejected'}");
    }
  }

  final BlockingQueue<Request> requests = new LinkedBlockingQueue<>();
  final String url;
  final Millrace client;
  private final HttpServer server;

  FakeBroker() {
    try {
      server = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
    } catch (IOException failure) {
      throw new UncheckedIOException(failure);
    }
    server.createContext("/", this::receive);
    server.start();
    url = "http://127.0.0.1:" + server.getAddress().getPort();
    client = Millrace.connect(url);
  }

  /** Runs a blocking call on another thread, so that the test can respond to it. */
  static <T> Future<T> inBackground(Callable<T> call) {
    return Threads.BACKGROUND.submit(call);
  }

  Request next() throws InterruptedException {
    return requests.take();
  }

  private void receive(HttpExchange exchange) throws IOException {
    requests.add(
        new Request(exchange, new String(exchange.getRequestBody().readAllBytes(), UTF_8)));
  }

  @Override
  public void close() {
    server.stop(0);
    client.close();
  }
}
