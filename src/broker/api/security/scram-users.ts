import { countBy } from '../../../base/collections.ts'
import type { Environment } from '../../../base/environment.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { type ApiError, apiError, ERROR_CODES } from '../../../protocol/error-codes.ts'
import type {
  AlterUserScramCredentialsRequestDeletion,
  AlterUserScramCredentialsRequestUpsertion,
} from '../../../protocol/generated/index.ts'
import {
  deriveScramKeys,
  SCRAM_ITERATIONS_MIN,
  SCRAM_MECHANISMS,
  type ScramMechanism,
} from '../../../protocol/scram/keys.ts'
import type { UserAccounts, UserChange } from '../../../security/users/user-accounts.ts'
import type { Handler, HandlersFor } from '../../net/handler.ts'
import { truncateForMessage } from '../truncate-for-message.ts'

/** The Kafka APIs that manage SCRAM credentials (KIP-554). */
type ScramUserApi = 'DescribeUserScramCredentials' | 'AlterUserScramCredentials'

type ScramAccounts = Pick<UserAccounts, 'names' | 'keysOf' | 'change'>

/** The dependencies of the SCRAM credential handlers. */
export interface ScramUserPorts {
  readonly accounts: ScramAccounts
  readonly environment: Environment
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
    const counts = countBy((users ?? []).map(({ name }) => name))
    if (counts.size === 0) for (const name of accounts.names()) counts.set(name, 1)
    const results = await new TimeSlice(environment).map(counts, ([user, count]) => {
      if (count > 1) {
        const message = `User ${truncateForMessage(user)} appears more than once in the request`
        return { user, ...apiError('DUPLICATE_RESOURCE', message), credentialInfos: [] }
      }
      const credentialInfos = credentialsOf(accounts, user)
      const error = credentialInfos.length === 0 ? credentialNotFoundError(user) : apiError('NONE')
      return { user, ...error, credentialInfos }
    })
    return { throttleTimeMs: 0, errorCode: ERROR_CODES.NONE, errorMessage: null, results }
  }
}

function credentialsOf(accounts: ScramAccounts, user: string) {
  return SCRAM_MECHANISMS.flatMap((name, index) => {
    const keys = accounts.keysOf(user, name)
    return keys === null ? [] : [{ mechanism: index + 1, iterations: keys.iterations }]
  })
}

function alterHandler({ accounts, environment }: ScramUserPorts): Handler<'AlterUserScramCredentials'> {
  return async ({ deletions, upsertions }) => {
    const changesByUser = new Map<string, ApiError | UserChange>()
    const addChange = (name: string, change: () => ApiError | UserChange): void => {
      const existing = changesByUser.get(name)
      if (existing === undefined) changesByUser.set(name, change())
      else if (!('errorCode' in existing)) changesByUser.set(name, combine(existing, change()))
    }
    const timeSlice = new TimeSlice(environment)
    await timeSlice.map(deletions, (deletion) =>
      addChange(deletion.name, () => deletionOf(accounts, deletion)),
    )
    await timeSlice.map(upsertions, (upsertion) => addChange(upsertion.name, () => upsertionOf(upsertion)))
    const changes = [...changesByUser.values()].flatMap((change) => ('errorCode' in change ? [] : [change]))
    const rejections = changes.length === 0 ? [] : await accounts.change(changes)
    for (const [index, { user }] of changes.entries()) {
      const errorMessage = rejections[index] ?? null
      if (errorMessage !== null) changesByUser.set(user, apiError('POLICY_VIOLATION', errorMessage))
    }
    const results = Array.from(changesByUser, ([user, change]) => ({
      user,
      ...('errorCode' in change ? change : apiError('NONE')),
    }))
    return { throttleTimeMs: 0, results }
  }
}

/** Adds a mechanism to a user's atomic change. As in KIP-554, a change either sets or deletes keys. */
function combine({ user, keys }: UserChange, next: ApiError | UserChange): ApiError | UserChange {
  if ('errorCode' in next) return next
  const [mechanism, value] = next.keys[0]!
  const isDuplicate = keys.some(
    ([other, otherValue]) => other === mechanism || (otherValue === null) !== (value === null),
  )
  if (!isDuplicate) return { user, keys: [...keys, ...next.keys] }
  const message = `The SCRAM credentials of user ${truncateForMessage(user)} cannot be altered twice in one request`
  return apiError('DUPLICATE_RESOURCE', message)
}

function deletionOf(
  accounts: ScramAccounts,
  { name, mechanism }: AlterUserScramCredentialsRequestDeletion,
): ApiError | UserChange {
  const parsedMechanism = mechanismOf(name, mechanism)
  if (typeof parsedMechanism !== 'string') return parsedMechanism
  return accounts.keysOf(name, parsedMechanism) === null
    ? credentialNotFoundError(name)
    : { user: name, keys: [[parsedMechanism, null]] }
}

function upsertionOf(upsertion: AlterUserScramCredentialsRequestUpsertion): ApiError | UserChange {
  const { name, iterations, salt, saltedPassword } = upsertion
  const parsedMechanism = mechanismOf(name, upsertion.mechanism)
  if (typeof parsedMechanism !== 'string') return parsedMechanism
  if (iterations < SCRAM_ITERATIONS_MIN)
    return unacceptable(`SCRAM credentials need at least ${SCRAM_ITERATIONS_MIN} iterations`)
  if (iterations > ITERATIONS_MAX)
    return unacceptable(`SCRAM credentials can have at most ${ITERATIONS_MAX} iterations`)
  if (saltedPassword.length === 0) return unacceptable('The salted password must not be empty')
  const keys = deriveScramKeys(parsedMechanism, saltedPassword, Buffer.from(salt), iterations)
  return { user: name, keys: [[parsedMechanism, keys]] }
}

function mechanismOf(name: string, mechanism: number): ScramMechanism | ApiError {
  if (name === '') return unacceptable('The user name must not be empty')
  const errorMessage = `Unknown SCRAM mechanism ${mechanism}`
  return SCRAM_MECHANISMS[mechanism - 1] ?? apiError('UNSUPPORTED_SASL_MECHANISM', errorMessage)
}

function credentialNotFoundError(user: string): ApiError {
  return apiError('RESOURCE_NOT_FOUND', `No such SCRAM credential for user ${truncateForMessage(user)}`)
}

function unacceptable(message: string): ApiError {
  return apiError('UNACCEPTABLE_CREDENTIAL', message)
}
