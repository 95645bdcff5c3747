import type { Environment } from '../../../base/environment.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type {
  AlterUserScramCredentialsRequestDeletion,
  AlterUserScramCredentialsRequestUpsertion,
} from '../../../protocol/generated/index.ts'
import {
  deriveScramKeys,
  SCRAM_ITERATIONS_MIN,
  SCRAM_MECHANISMS,
  type ScramKeys,
  type ScramMechanism,
} from '../../../protocol/scram/keys.ts'
import type { Handler, HandlersFor } from '../../net/handler.ts'
import { mapTimeSliced } from '../time-sliced.ts'
import { truncateForMessage } from '../truncate-for-message.ts'

/** The Kafka APIs that manage SCRAM credentials (KIP-554). */
export type ScramUserApi = 'DescribeUserScramCredentials' | 'AlterUserScramCredentials'

/** A user's new SCRAM keys, by mechanism. Null keys delete the credential. */
interface CredentialChange {
  readonly user: string
  readonly keys: readonly (readonly [ScramMechanism, ScramKeys | null])[]
}

/** The cluster's SCRAM credential store, as needed by the SCRAM handlers. */
interface ScramAccounts {
  names(): Iterable<string>
  /** Returns the user's SCRAM keys, or null if the user has none for this mechanism. */
  keysOf(user: string, mechanism: ScramMechanism): ScramKeys | null
  /**
   * Applies each change independently. Resolves to one entry per change: null on success, or else an error
   * message.
   */
  change(changes: readonly CredentialChange[]): Promise<readonly (string | null)[]>
}

/** The dependencies of the SCRAM credential handlers. */
export interface ScramUserPorts {
  readonly accounts: ScramAccounts
  readonly environment: Environment
}

interface CredentialError {
  readonly errorCode: number
  readonly errorMessage: string
}

/** The maximum SCRAM iteration count, as in Kafka 4.3. */
const ITERATIONS_MAX = 16_384

/**
 * Creates the handlers for SCRAM credentials, which are stored in the cluster metadata. Clients send salted
 * password hashes, and responses contain nothing derived from a password.
 */
export function scramUserHandlers(ports: ScramUserPorts): HandlersFor<ScramUserApi> {
  return {
    DescribeUserScramCredentials: describeHandler(ports),
    AlterUserScramCredentials: alterHandler(ports),
  }
}

function describeHandler({ accounts, environment }: ScramUserPorts): Handler<'DescribeUserScramCredentials'> {
  return async ({ users }) => {
    const counts = new Map<string, number>()
    for (const { name } of users ?? []) counts.set(name, (counts.get(name) ?? 0) + 1)
    if (counts.size === 0) for (const name of accounts.names()) counts.set(name, 1)
    const results = await mapTimeSliced(new TimeSlice(environment), counts, ([user, count]) => {
      const credentialInfos = count > 1 ? [] : credentialsOf(accounts, user)
      const error =
        count > 1
          ? duplicateUserError(user)
          : credentialInfos.length === 0
            ? credentialNotFoundError(user)
            : null
      return { user, errorCode: ERROR_CODES.NONE, errorMessage: null, ...error, credentialInfos }
    })
    return { throttleTimeMs: 0, errorCode: ERROR_CODES.NONE, errorMessage: null, results }
  }
}

function credentialsOf(
  accounts: ScramAccounts,
  user: string,
): { readonly mechanism: number; readonly iterations: number }[] {
  return SCRAM_MECHANISMS.flatMap((name, index) => {
    const keys = accounts.keysOf(user, name)
    return keys === null ? [] : [{ mechanism: index + 1, iterations: keys.iterations }]
  })
}

function alterHandler({ accounts, environment }: ScramUserPorts): Handler<'AlterUserScramCredentials'> {
  return async ({ deletions, upsertions }) => {
    const changesByUser = new Map<string, CredentialError | CredentialChange>()
    const addChange = (name: string, change: () => CredentialError | CredentialChange): void => {
      const existing = changesByUser.get(name)
      if (existing === undefined) changesByUser.set(name, change())
      else if (!('errorCode' in existing)) changesByUser.set(name, duplicateChangeError(name))
    }
    const timeSlice = new TimeSlice(environment)
    await mapTimeSliced(timeSlice, deletions, (deletion) =>
      addChange(deletion.name, () => deletionOf(accounts, deletion)),
    )
    await mapTimeSliced(timeSlice, upsertions, (upsertion) =>
      addChange(upsertion.name, () => upsertionOf(upsertion)),
    )
    const changes = [...changesByUser.values()].flatMap((change) => ('errorCode' in change ? [] : [change]))
    const rejections = changes.length === 0 ? [] : await accounts.change(changes)
    for (const [index, { user }] of changes.entries()) {
      const errorMessage = rejections[index] ?? null
      if (errorMessage !== null)
        changesByUser.set(user, { errorCode: ERROR_CODES.POLICY_VIOLATION, errorMessage })
    }
    const results = Array.from(changesByUser, ([user, change]) => ({
      user,
      ...('errorCode' in change ? change : { errorCode: ERROR_CODES.NONE, errorMessage: null }),
    }))
    return { throttleTimeMs: 0, results }
  }
}

function deletionOf(
  accounts: ScramAccounts,
  { name, mechanism }: AlterUserScramCredentialsRequestDeletion,
): CredentialError | CredentialChange {
  const parsedMechanism = mechanismOf(name, mechanism)
  if (typeof parsedMechanism !== 'string') return parsedMechanism
  return accounts.keysOf(name, parsedMechanism) === null
    ? credentialNotFoundError(name)
    : { user: name, keys: [[parsedMechanism, null]] }
}

function upsertionOf(
  upsertion: AlterUserScramCredentialsRequestUpsertion,
): CredentialError | CredentialChange {
  const { name, iterations, salt, saltedPassword } = upsertion
  const parsedMechanism = mechanismOf(name, upsertion.mechanism)
  if (typeof parsedMechanism !== 'string') return parsedMechanism
  if (iterations < SCRAM_ITERATIONS_MIN)
    return unacceptableCredentialError(`SCRAM credentials need at least ${SCRAM_ITERATIONS_MIN} iterations`)
  if (iterations > ITERATIONS_MAX)
    return unacceptableCredentialError(`SCRAM credentials can have at most ${ITERATIONS_MAX} iterations`)
  if (saltedPassword.length === 0) return unacceptableCredentialError('The salted password must not be empty')
  const keys = deriveScramKeys(parsedMechanism, saltedPassword, Buffer.from(salt), iterations)
  return { user: name, keys: [[parsedMechanism, keys]] }
}

function mechanismOf(name: string, mechanism: number): ScramMechanism | CredentialError {
  if (name === '') return unacceptableCredentialError('The user name must not be empty')
  const errorMessage = `Unknown SCRAM mechanism ${mechanism}`
  return (
    SCRAM_MECHANISMS[mechanism - 1] ?? { errorCode: ERROR_CODES.UNSUPPORTED_SASL_MECHANISM, errorMessage }
  )
}

function duplicateUserError(user: string): CredentialError {
  return {
    errorCode: ERROR_CODES.DUPLICATE_RESOURCE,
    errorMessage: `User ${truncateForMessage(user)} appears more than once in the request`,
  }
}

function duplicateChangeError(user: string): CredentialError {
  return {
    errorCode: ERROR_CODES.DUPLICATE_RESOURCE,
    errorMessage: `The SCRAM credentials of user ${truncateForMessage(user)} cannot be altered twice in one request`,
  }
}

function credentialNotFoundError(user: string): CredentialError {
  return {
    errorCode: ERROR_CODES.RESOURCE_NOT_FOUND,
    errorMessage: `No such SCRAM credential for user ${truncateForMessage(user)}`,
  }
}

function unacceptableCredentialError(errorMessage: string): CredentialError {
  return { errorCode: ERROR_CODES.UNACCEPTABLE_CREDENTIAL, errorMessage }
}
