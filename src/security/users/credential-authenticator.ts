import { calendarMs, type Environment } from '../../base/environment.ts'
import type { Authenticator, Principal } from '../../model/security/access-control.ts'
import { ApiKeys } from '../api-keys/api-keys.ts'
import type { JwtValidator } from '../jwt/jwt-validator.ts'
import { logInWithPassword, type PasswordAuthenticator } from '../sasl/plain.ts'

interface CredentialAuthenticatorOptions {
  readonly environment: Pick<Environment, 'wallMs' | 'leadMs'>
  readonly passwords: PasswordAuthenticator
  readonly apiKeys: Pick<ApiKeys, 'principalOf'>
  /** The JWT validator, or null if JWTs are not accepted. */
  readonly tokens: Pick<JwtValidator, 'validate'> | null
  /**
   * Records a failed login, and resolves when the failure may be sent to the client. `user` is the claimed
   * user name, or null if there was none.
   */
  readonly onRejected: (clientHost: string, user: string | null) => Promise<void>
}

/** Authenticates clients of the HTTP, Redis and gRPC listeners by password, API key or JWT. */
export class CredentialAuthenticator implements Authenticator {
  readonly #options: CredentialAuthenticatorOptions

  constructor(options: CredentialAuthenticatorOptions) {
    this.#options = options
  }

  async verifyPassword(name: string, password: string, clientHost: string): Promise<Principal | null> {
    const session = await logInWithPassword(this.#options.passwords, name, password, clientHost)
    return session?.principal ?? this.#reject(clientHost, name)
  }

  async verifyToken(token: string, clientHost: string): Promise<Principal | null> {
    const principal = ApiKeys.isKey(token)
      ? this.#options.apiKeys.principalOf(token)
      : await this.#principalOfJwt(token)
    return principal ?? this.#reject(clientHost, null)
  }

  async #principalOfJwt(token: string): Promise<Principal | null> {
    const result = await this.#options.tokens?.validate(token)
    if (result?.isValid !== true) return null
    const { user, expiresMs, signingKey } = result
    return {
      name: user,
      scope: null,
      expiresMs,
      isRevoked: () =>
        calendarMs(this.#options.environment) >= expiresMs || signingKey?.isWithdrawn() === true,
      ...(signingKey && { signingKeyId: signingKey.id }),
    }
  }

  #reject(clientHost: string, user: string | null): Promise<null> {
    return this.#options.onRejected(clientHost, user).then(() => null)
  }
}
