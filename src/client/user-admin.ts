import {
  ITERATIONS_MIN,
  SCRAM_MECHANISMS,
  type ScramMechanism,
  saltPassword,
} from '../protocol/scram/keys.ts'
import { BadAnswerError, throwOnError } from './client-error.ts'
import type { Cluster } from './cluster.ts'

/** A user with a password, and how often that is hashed for each mechanism that the user can log in by. */
interface DescribedUser {
  readonly name: string
  readonly iterations: ReadonlyMap<ScramMechanism, number>
}

const SALT_BYTES = 16

/** The users that are named, or all. Throws KafkaError where one is not there. */
export async function describeUsers(
  cluster: Cluster,
  names: readonly string[] | null,
): Promise<DescribedUser[]> {
  const users = names?.map((name) => ({ name })) ?? null
  const answer = await cluster.retrying({}, () => cluster.any('DescribeUserScramCredentials', { users }))
  throwOnError(answer.errorCode, 'list users', answer.errorMessage)
  return answer.results.map(({ user, errorCode, errorMessage, credentialInfos }) => {
    throwOnError(errorCode, `find user ${user}`, errorMessage, { kind: 'user', name: user })
    const iterations = credentialInfos.flatMap((info) => {
      const mechanism = SCRAM_MECHANISMS[info.mechanism - 1]
      return mechanism === undefined ? [] : [[mechanism, info.iterations] as const]
    })
    return { name: user, iterations: new Map(iterations) }
  })
}

/** The mechanisms that a user can log in by. Throws KafkaError where there is no such user. */
export async function mechanismsOf(cluster: Cluster, user: string): Promise<readonly ScramMechanism[]> {
  const [described] = await describeUsers(cluster, [user])
  if (described === undefined) throw new BadAnswerError("the broker's response is missing the requested user")
  return [...described.iterations.keys()]
}

/** Gives a user a password for each of the mechanisms. It leaves this process hashed. Throws KafkaError. */
export async function setPassword(
  cluster: Cluster,
  user: string,
  password: string,
  mechanisms: readonly ScramMechanism[],
): Promise<void> {
  for (const mechanism of mechanisms) {
    const salt = cluster.environment.randomBytes(SALT_BYTES)
    const saltedPassword = await saltPassword(mechanism, password, salt, ITERATIONS_MIN)
    const upsertion = { iterations: ITERATIONS_MIN, salt, saltedPassword }
    await alter(cluster, user, mechanism, `set the password of user ${user}`, upsertion)
  }
}

/** Takes away the passwords of a user for these mechanisms. Without any there is no such user. Throws KafkaError. */
export async function deletePasswords(
  cluster: Cluster,
  user: string,
  mechanisms: readonly ScramMechanism[],
): Promise<void> {
  for (const mechanism of mechanisms)
    await alter(cluster, user, mechanism, `delete the password of user ${user}`, null)
}

/** One change a request: Kafka takes no two of one user together. */
async function alter(
  cluster: Cluster,
  name: string,
  mechanism: ScramMechanism,
  attempted: string,
  upsertion: {
    readonly iterations: number
    readonly salt: Buffer
    readonly saltedPassword: Buffer
  } | null,
): Promise<void> {
  const changed = { name, mechanism: SCRAM_MECHANISMS.indexOf(mechanism) + 1 }
  const body = {
    deletions: upsertion === null ? [changed] : [],
    upsertions: upsertion === null ? [] : [{ ...changed, ...upsertion }],
  }
  await cluster.retrying({}, async () => {
    const [result] = (await cluster.controller('AlterUserScramCredentials', body)).results
    if (result === undefined) throw new BadAnswerError("the broker's response is missing the requested user")
    throwOnError(result.errorCode, attempted, result.errorMessage, { kind: 'user', name })
  })
}
