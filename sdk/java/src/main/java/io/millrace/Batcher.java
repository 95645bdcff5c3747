package io.millrace;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;

/**
 * Combines concurrent calls into one request, without a timer. A call is sent at once on its own
 * thread, unless too many requests with its key are in flight. It then joins the next batch.
 */
final class Batcher {
  /** Sends items in one request, and returns the array of their results. */
  interface Sender extends Function<List<Object>, JsonNode> {}

  private record Pending(Object item, Sender sender, CompletableFuture<JsonNode> result) {}

  private static final class Queue {
    final List<Pending> unsent = new ArrayList<>();
    int inFlightCount;
  }

  private static final int BATCH_ITEMS_MAX = 1000;
  private static final int IN_FLIGHT_MAX = 4;

  private final Map<Object, Queue> queues = new HashMap<>();

  /** Returns an item's result. Items with equal keys can share any of their senders. */
  JsonNode submit(Object key, Object item, Sender sender) {
    var pending = new Pending(item, sender, new CompletableFuture<>());
    if (!enqueueIfBusy(key, pending)) {
      sendAndContinue(key, List.of(pending));
    }
    try {
      return Threads.await(pending.result());
    } finally {
      pending.result().cancel(false);
    }
  }

  private synchronized boolean enqueueIfBusy(Object key, Pending pending) {
    Queue queue = queues.computeIfAbsent(key, unused -> new Queue());
    if (queue.inFlightCount == IN_FLIGHT_MAX) {
      return queue.unsent.add(pending);
    }
    queue.inFlightCount++;
    return false;
  }

  private void sendAndContinue(Object key, List<Pending> batch) {
    send(key, batch);
    synchronized (this) {
      Queue queue = queues.get(key);
      queue.unsent.removeIf(pending -> pending.result().isDone());
      List<Pending> head = queue.unsent.subList(0, Math.min(queue.unsent.size(), BATCH_ITEMS_MAX));
      List<Pending> next = List.copyOf(head);
      head.clear();
      if (!next.isEmpty()) {
        // On a caller's thread, an interrupt would fail the other callers too.
        Threads.BACKGROUND.execute(() -> sendAndContinue(key, next));
      } else if (--queue.inFlightCount == 0) {
        queues.remove(key);
      }
    }
  }

  private void send(Object key, List<Pending> batch) {
    try {
      JsonNode results = batch.get(0).sender().apply(batch.stream().map(Pending::item).toList());
      for (int index = 0; index < batch.size(); index++) {
        batch.get(index).result().complete(results.path(index));
      }
    } catch (RuntimeException | Error failure) {
      if (failure instanceof InvalidRequestException && batch.size() > 1) {
        // The broker applied nothing. Bisect the batch, so that only the responsible items fail.
        send(key, batch.subList(0, batch.size() / 2));
        send(key, batch.subList(batch.size() / 2, batch.size()));
        return;
      }
      batch.forEach(pending -> pending.result().completeExceptionally(failure));
      if (failure instanceof UnavailableException) {
        failUnsent(key, failure);
      }
    }
  }

  /** In an outage, each further batch would wait for one more timeout. */
  private synchronized void failUnsent(Object key, Throwable failure) {
    queues.get(key).unsent.forEach(pending -> pending.result().completeExceptionally(failure));
  }
}
