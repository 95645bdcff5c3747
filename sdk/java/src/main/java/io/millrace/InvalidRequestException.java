package io.millrace;

/** The client or the broker rejected an argument. Repeating the call does not help. */
public class InvalidRequestException extends MillraceException {
  private static final long serialVersionUID = 1;

  InvalidRequestException(Problem problem) {
    super(problem);
  }
}
