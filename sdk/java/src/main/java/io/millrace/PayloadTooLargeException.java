package io.millrace;

/** A payload or result exceeds 256 KiB as JSON, or a whole request exceeds 1 MiB. */
public class PayloadTooLargeException extends InvalidRequestException {
  private static final long serialVersionUID = 1;

  PayloadTooLargeException(Problem problem) {
    super(problem);
  }
}
