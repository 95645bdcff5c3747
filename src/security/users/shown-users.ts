import type { Authenticator, Principal } from '../../base/access.ts'
import type { Environment } from '../../base/environment.ts'
import { ApiKeys } from '../api-keys/api-keys.ts'
import type { JwtChecks } from '../jwt/jwt-checks.ts'
import type { Passwords } from '../sasl/plain.ts'

interface UserProofs {
  readonly environment: Pick<Environment, 'wallMs'>
  readonly passwords: Passwords
  readonly apiKeys: Pick<ApiKeys, 'principalOf'>
  /** null: no JWTs are taken. */
  readonly tokens: Pick<JwtChecks, 'check'> | null
  /** Takes note of a refusal, and resolves when its client may hear it. `user`: the name that it has said; null: none. */
  readonly refused: (clientHost: string, user: string | null) => Promise<void>
}

/** The users of listeners that are not Kafka's, as they show who they are: by a password, an API key or a JWT. */
export class ShownUsers implements Authenticator {
  readonly #proofs: UserProofs

  constructor(proofs: UserProofs) {
    this.#proofs = proofs
  }

  async byPassword(name: string, password: string, clientHost: string): Promise<Principal | null> {
    const isRight = await this.#proofs.passwords.isPassword(name, password, clientHost)
    if (!isRight) return this.#refuse(clientHost, name)
    return this.#proofs.passwords.passwordSession(name, password).principal
  }

  async byToken(token: string, clientHost: string): Promise<Principal | null> {
    const principal = ApiKeys.isKey(token)
      ? this.#proofs.apiKeys.principalOf(token)
      : await this.#principalOfJwt(token)
    return principal ?? this.#refuse(clientHost, null)
  }

  async #principalOfJwt(token: string): Promise<Principal | null> {
    const verdict = await this.#proofs.tokens?.check(token)
    if (verdict?.isValid !== true) return null
    const { user, expiresMs } = verdict
    return {
      name: user,
      scope: null,
      expiresMs,
      isOver: () => this.#proofs.environment.wallMs() >= expiresMs,
    }
  }

  #refuse(clientHost: string, user: string | null): Promise<null> {
    return this.#proofs.refused(clientHost, user).then(() => null)
  }
}
