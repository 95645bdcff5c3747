import type { Environment } from '../../../base/environment.ts'
import { Turn } from '../../../base/turn.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type {
  AlterUserScramCredentialsRequestDeletion,
  AlterUserScramCredentialsRequestUpsertion,
} from '../../../protocol/generated/index.ts'
import {
  ITERATIONS_MIN,
  SCRAM_MECHANISMS,
  type ScramKeys,
  type ScramMechanism,
  scramKeysOf,
} from '../../../protocol/scram/keys.ts'
import type { Handler, HandlersFor } from '../../net/handler.ts'
import { mapInTurns } from '../in-turns.ts'
import { quoted } from '../quoted.ts'

/** The APIs of users with SCRAM passwords (KIP-554). */
export type ScramUserApi = 'DescribeUserScramCredentials' | 'AlterUserScramCredentials'

/** New keys of one user for one mechanism; null takes them away. */
interface KeysChange {
  readonly user: string
  readonly keys: readonly (readonly [ScramMechanism, ScramKeys | null])[]
}

/** The users of the cluster, as far as these handlers ask. */
interface ScramAccounts {
  names(): Iterable<string>
  /** null: the user has none for this mechanism. */
  keysOf(user: string, mechanism: ScramMechanism): ScramKeys | null
  /** Makes the changes, each by itself: null for each that was made, else why not. */
  change(changes: readonly KeysChange[]): Promise<readonly (string | null)[]>
}

/** The dependencies of these handlers. */
export interface ScramUserPorts {
  readonly accounts: ScramAccounts
  readonly environment: Environment
}

interface Fault {
  readonly errorCode: number
  readonly errorMessage: string
}

/** Most times that Kafka 4.3 lets a password be hashed. */
const ITERATIONS_MAX = 16_384

/** The handlers of users, whose keys are in the metadata. Passwords come hashed, and no answer has anything of them. */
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
    const results = await mapInTurns(new Turn(environment), counts, ([user, count]) => {
      const credentialInfos = count > 1 ? [] : credentialsOf(accounts, user)
      const fault = count > 1 ? askedTwice(user) : credentialInfos.length === 0 ? noSuchUser(user) : null
      return { user, errorCode: ERROR_CODES.NONE, errorMessage: null, ...fault, credentialInfos }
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
    const looked = new Map<string, Fault | KeysChange>()
    const look = (name: string, change: () => Fault | KeysChange): void => {
      const before = looked.get(name)
      if (before === undefined) looked.set(name, change())
      else if (!('errorCode' in before)) looked.set(name, alteredTwice(name))
    }
    const turn = new Turn(environment)
    await mapInTurns(turn, deletions, (deletion) => look(deletion.name, () => deletionOf(accounts, deletion)))
    await mapInTurns(turn, upsertions, (upsertion) => look(upsertion.name, () => upsertionOf(upsertion)))
    const changes = [...looked.values()].flatMap((change) => ('errorCode' in change ? [] : [change]))
    const refusals = changes.length === 0 ? [] : await accounts.change(changes)
    for (const [index, { user }] of changes.entries()) {
      const errorMessage = refusals[index] ?? null
      if (errorMessage !== null) looked.set(user, { errorCode: ERROR_CODES.POLICY_VIOLATION, errorMessage })
    }
    const results = Array.from(looked, ([user, change]) => ({
      user,
      ...('errorCode' in change ? change : { errorCode: ERROR_CODES.NONE, errorMessage: null }),
    }))
    return { throttleTimeMs: 0, results }
  }
}

function deletionOf(
  accounts: ScramAccounts,
  { name, mechanism }: AlterUserScramCredentialsRequestDeletion,
): Fault | KeysChange {
  const known = mechanismOf(name, mechanism)
  if (typeof known !== 'string') return known
  return accounts.keysOf(name, known) === null ? noSuchUser(name) : { user: name, keys: [[known, null]] }
}

function upsertionOf(upsertion: AlterUserScramCredentialsRequestUpsertion): Fault | KeysChange {
  const { name, iterations, salt, saltedPassword } = upsertion
  const known = mechanismOf(name, upsertion.mechanism)
  if (typeof known !== 'string') return known
  if (iterations < ITERATIONS_MIN)
    return unacceptable(`SCRAM credentials need at least ${ITERATIONS_MIN} iterations`)
  if (iterations > ITERATIONS_MAX)
    return unacceptable(`SCRAM credentials can have at most ${ITERATIONS_MAX} iterations`)
  if (saltedPassword.length === 0) return unacceptable('The salted password must not be empty')
  const keys = scramKeysOf(known, saltedPassword, Buffer.from(salt), iterations)
  return { user: name, keys: [[known, keys]] }
}

function mechanismOf(name: string, mechanism: number): ScramMechanism | Fault {
  if (name === '') return unacceptable('The user name must not be empty')
  const errorMessage = `Unknown SCRAM mechanism ${mechanism}`
  return (
    SCRAM_MECHANISMS[mechanism - 1] ?? { errorCode: ERROR_CODES.UNSUPPORTED_SASL_MECHANISM, errorMessage }
  )
}

function askedTwice(user: string): Fault {
  return {
    errorCode: ERROR_CODES.DUPLICATE_RESOURCE,
    errorMessage: `User ${quoted(user)} appears more than once in the request`,
  }
}

function alteredTwice(user: string): Fault {
  return {
    errorCode: ERROR_CODES.DUPLICATE_RESOURCE,
    errorMessage: `The SCRAM credentials of user ${quoted(user)} cannot be altered twice in one request`,
  }
}

function noSuchUser(user: string): Fault {
  return {
    errorCode: ERROR_CODES.RESOURCE_NOT_FOUND,
    errorMessage: `No such SCRAM credential for user ${quoted(user)}`,
  }
}

function unacceptable(errorMessage: string): Fault {
  return { errorCode: ERROR_CODES.UNACCEPTABLE_CREDENTIAL, errorMessage }
}
