package io.millrace;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.http.HttpResponse.BodySubscriber;
import java.net.http.HttpResponse.BodySubscribers;
import java.net.http.HttpTimeoutException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Flow;
import java.util.concurrent.Future;

/** Reads a response body by a deadline. HttpClient's own timeout ends when the headers arrive. */
final class TimedBody implements BodySubscriber<String> {
  private final BodySubscriber<String> text = BodySubscribers.ofString(UTF_8);
  private final CompletableFuture<String> body = text.getBody().toCompletableFuture();
  private final Deadline deadline;

  TimedBody(Deadline deadline) {
    this.deadline = deadline;
  }

  @Override
  public void onSubscribe(Flow.Subscription subscription) {
    Future<?> timer = Threads.schedule(deadline, () -> abort(subscription));
    body.whenComplete((result, failure) -> timer.cancel(false));
    text.onSubscribe(subscription);
  }

  private void abort(Flow.Subscription subscription) {
    if (body.completeExceptionally(new HttpTimeoutException("the response body timed out"))) {
      subscription.cancel();
    }
  }

  @Override
  public void onNext(List<ByteBuffer> buffers) {
    text.onNext(buffers);
  }

  @Override
  public void onError(Throwable failure) {
    text.onError(failure);
  }

  @Override
  public void onComplete() {
    text.onComplete();
  }

  @Override
  public CompletionStage<String> getBody() {
    return body;
  }
}
