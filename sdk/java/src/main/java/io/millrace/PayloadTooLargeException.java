package io.millrace;

/** A job's payload exceeds the broker's limit (16 MiB by default), or a request is too large. */
public class PayloadTooLargeException extends InvalidRequestException {
  private static final long serialVersionUID = 1;

  PayloadTooLargeException(Problem problem) {
    super(problem);
  }
}
