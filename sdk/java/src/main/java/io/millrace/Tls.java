package io.millrace;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.Base64;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLException;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;

/** Loads PEM files, and recognizes certificate errors. */
final class Tls {
  private static final Pattern PRIVATE_KEY = Pattern.compile("BEGIN PRIVATE KEY-+([^-]+)");
  private static final Pattern CERTIFICATE_ALERT =
      Pattern.compile("alert.*(certificate|unknown_ca)");

  private Tls() {}

  /**
   * Creates a context. It trusts the file {@code ca}, or else the PEM in {@code encodedCa}, or else
   * the JVM's trust store. A null certificate sends none.
   */
  static SSLContext context(Path ca, String encodedCa, Path certificate, Path key) {
    try {
      TrustManager[] trust = null;
      if (ca != null) {
        trust = trustManagers(parseCertificates(Files.readAllBytes(ca), ca));
      } else if (encodedCa != null) {
        byte[] pem = Base64.getMimeDecoder().decode(encodedCa);
        trust = trustManagers(parseCertificates(pem, "MILLRACE_CA_BASE64"));
      }
      var context = SSLContext.getInstance("TLS");
      context.init(certificate == null ? null : keyManagers(certificate, key), trust, null);
      return context;
    } catch (GeneralSecurityException | IOException failure) {
      throw Arguments.invalid("cannot load the TLS files: " + failure).causedBy(failure);
    }
  }

  static void throwIfCertificateError(String url, IOException failure) {
    for (Throwable cause = failure; cause != null; cause = cause.getCause()) {
      if (cause instanceof CertificateException
          || (cause instanceof SSLException
              && CERTIFICATE_ALERT.matcher(cause.toString()).find())) {
        String detail =
            "TLS certificate error at %s: %s; check caCertificate and clientCertificate";
        throw new MillraceException(Problem.local(detail.formatted(url, cause.getMessage())))
            .causedBy(failure);
      }
    }
  }

  private static TrustManager[] trustManagers(Certificate[] authorities)
      throws GeneralSecurityException, IOException {
    KeyStore store = emptyStore();
    for (Certificate certificate : authorities) {
      store.setCertificateEntry("ca-" + store.size(), certificate);
    }
    var factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    factory.init(store);
    return factory.getTrustManagers();
  }

  private static KeyManager[] keyManagers(Path certificate, Path key)
      throws GeneralSecurityException, IOException {
    Certificate[] chain = parseCertificates(Files.readAllBytes(certificate), certificate);
    Matcher pem = PRIVATE_KEY.matcher(Files.readString(key));
    Arguments.require(
        pem.find(),
        key + " has no unencrypted PKCS #8 key: convert it with `openssl pkcs8 -topk8 -nocrypt`");
    var encoded = new PKCS8EncodedKeySpec(Base64.getMimeDecoder().decode(pem.group(1)));
    PrivateKey privateKey =
        KeyFactory.getInstance(chain[0].getPublicKey().getAlgorithm()).generatePrivate(encoded);
    char[] noPassword = {};
    KeyStore store = emptyStore();
    store.setKeyEntry("client", privateKey, noPassword, chain);
    var factory = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
    factory.init(store, noPassword);
    return factory.getKeyManagers();
  }

  private static Certificate[] parseCertificates(byte[] pem, Object source)
      throws CertificateException {
    var certificates =
        CertificateFactory.getInstance("X.509").generateCertificates(new ByteArrayInputStream(pem));
    Arguments.require(!certificates.isEmpty(), source + " has no certificate");
    return certificates.toArray(Certificate[]::new);
  }

  private static KeyStore emptyStore() throws GeneralSecurityException, IOException {
    var store = KeyStore.getInstance(KeyStore.getDefaultType());
    store.load(null, null);
    return store;
  }
}
