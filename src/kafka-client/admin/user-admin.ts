import type { RequestOf } from '../../protocol/api.ts'
import {
  SCRAM_ITERATIONS_MIN,
  SCRAM_MECHANISMS,
  type ScramMechanism,
  saltPassword,
} from '../../protocol/scram/keys.ts'
import { isKafkaError, missingEntryError, throwOnError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'

/** A SCRAM user, with the hash iteration count for each mechanism that has a credential. */
interface ScramUserDescription {
  readonly name: string
  readonly iterations: ReadonlyMap<ScramMechanism, number>
}

const SALT_BYTES = 16

/**
 * Describes the named SCRAM users, or all of them if `names` is null.
 * @throws KafkaError if a user does not exist
 */
export async function describeUsers(
  cluster: Cluster,
  names: readonly string[] | null,
): Promise<ScramUserDescription[]> {
  const users = names?.map((name) => ({ name })) ?? null
  const response = await cluster.withRetries({}, () =>
    cluster.sendToAny('DescribeUserScramCredentials', { users }),
  )
  throwOnError(response.errorCode, 'list users', response.errorMessage)
  return response.results.map(({ user, errorCode, errorMessage, credentialInfos }) => {
    throwOnError(errorCode, `find user ${user}`, errorMessage, { kind: 'user', name: user })
    const iterations = credentialInfos.flatMap((info) => {
      const mechanism = SCRAM_MECHANISMS[info.mechanism - 1]
      return mechanism === undefined ? [] : [[mechanism, info.iterations] as const]
    })
    return { name: user, iterations: new Map(iterations) }
  })
}

/**
 * Returns the SCRAM mechanisms for which a user has credentials.
 * @throws KafkaError if the user does not exist
 */
export async function describeUserMechanisms(
  cluster: Cluster,
  user: string,
): Promise<readonly ScramMechanism[]> {
  const [described] = await describeUsers(cluster, [user])
  if (described === undefined) throw missingEntryError('the requested user')
  return [...described.iterations.keys()]
}

/** Like `describeUserMechanisms`, but returns no mechanisms if the user does not exist. */
export async function findUserMechanisms(cluster: Cluster, user: string): Promise<readonly ScramMechanism[]> {
  try {
    return await describeUserMechanisms(cluster, user)
  } catch (error) {
    if (isKafkaError(error, 'RESOURCE_NOT_FOUND')) return []
    throw error
  }
}

/**
 * Sets a user's password for each SCRAM mechanism. Only the salted hash is sent to the broker.
 * @throws KafkaError if a request fails
 */
export async function setPassword(
  cluster: Cluster,
  user: string,
  password: string,
  mechanisms: readonly ScramMechanism[],
): Promise<void> {
  const iterations = SCRAM_ITERATIONS_MIN
  const upsertions = await Promise.all(
    mechanisms.map(async (mechanism) => {
      const salt = cluster.environment.randomBytes(SALT_BYTES)
      const saltedPassword = await saltPassword(mechanism, password, salt, iterations)
      return { ...credentialOf(user, mechanism), iterations, salt, saltedPassword }
    }),
  )
  await alterCredentials(cluster, user, `set the password of user ${user}`, { deletions: [], upsertions })
}

/**
 * Deletes a user's credentials for the SCRAM mechanisms. Deleting the last credential deletes the user.
 * @throws KafkaError if a request fails
 */
export async function deletePasswords(
  cluster: Cluster,
  user: string,
  mechanisms: readonly ScramMechanism[],
): Promise<void> {
  const deletions = mechanisms.map((mechanism) => credentialOf(user, mechanism))
  await alterCredentials(cluster, user, `delete the password of user ${user}`, { deletions, upsertions: [] })
}

function credentialOf(name: string, mechanism: ScramMechanism) {
  return { name, mechanism: SCRAM_MECHANISMS.indexOf(mechanism) + 1 }
}

/** Changes a user's mechanisms atomically. Kafka rejects that, and gets one request for each mechanism. */
async function alterCredentials(
  cluster: Cluster,
  name: string,
  operation: string,
  request: RequestOf<'AlterUserScramCredentials'>,
): Promise<void> {
  const send = (body: typeof request) =>
    cluster.withRetries({}, async () => {
      const [result] = (await cluster.sendToController('AlterUserScramCredentials', body)).results
      if (result === undefined) throw missingEntryError('the requested user')
      throwOnError(result.errorCode, operation, result.errorMessage, { kind: 'user', name })
    })
  try {
    await send(request)
  } catch (error) {
    if (!isKafkaError(error, 'DUPLICATE_RESOURCE')) throw error
    for (const deletion of request.deletions) await send({ deletions: [deletion], upsertions: [] })
    for (const upsertion of request.upsertions) await send({ deletions: [], upsertions: [upsertion] })
  }
}
