package io.millrace;

/** The credential is missing, wrong or expired (status 401). */
public class AuthenticationException extends MillraceException {
  private static final long serialVersionUID = 1;

  AuthenticationException(Problem problem) {
    super(problem);
  }
}
