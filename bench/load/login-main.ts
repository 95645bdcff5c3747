import { randomBytes } from 'node:crypto'
import { ScramClient, ScramPassword } from '../../src/protocol/scram/client.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import { type LoginOutcome, type LoginTask, userName } from './login-task-types.ts'
import { WireConnection } from './wire-connection.ts'

const HANDSHAKE_VERSION = 1
const AUTHENTICATE_VERSION = 2
const NONCE_BYTES = 18
const POLL_INTERVAL_MS = 5
/** Limit on concurrent logins. Once it is reached, the rate falls below the target. */
const IN_FLIGHT_MAX = 200

const task = JSON.parse(process.argv[2]!) as LoginTask
/** The SCRAM password of each benchmark user. Each caches its salted form, as real clients do. */
const passwords = Array.from(
  { length: task.users },
  (_none, index) => new ScramPassword('SCRAM-SHA-256', userName(index)),
)
console.log(JSON.stringify(await runLogins()))
process.exit(0)

async function runLogins(): Promise<LoginOutcome> {
  const startMs = performance.now()
  const endMs = startMs + task.seconds * 1000
  let started = 0
  let done = 0
  let failure: unknown = null
  for (let nowMs = startMs; nowMs < endMs && failure === null; nowMs = performance.now()) {
    const due = ((nowMs - startMs) * task.perSecond) / 1000
    for (; started < due && started - done < IN_FLIGHT_MAX; started++)
      logIn(started % task.users).then(
        () => done++,
        (error: unknown) => {
          failure = error
        },
      )
    await sleep(POLL_INTERVAL_MS)
  }
  if (failure !== null) throw failure
  return { logins: done, perSecond: (done * 1000) / (performance.now() - startMs) }
}

async function logIn(user: number): Promise<void> {
  const connection = await WireConnection.open(task.port)
  const { mechanism } = task
  const authenticate = async (authBytes: Buffer): Promise<Buffer> => {
    const response = await connection.call('SaslAuthenticate', AUTHENTICATE_VERSION, { authBytes })
    if (response.errorCode !== 0) throw new Error(response.errorMessage ?? `error ${response.errorCode}`)
    return response.authBytes
  }
  const { errorCode } = await connection.call('SaslHandshake', HANDSHAKE_VERSION, { mechanism })
  if (errorCode !== 0) throw new Error(`SaslHandshake failed with error ${errorCode}`)
  const name = userName(user)
  if (mechanism === 'PLAIN') await authenticate(Buffer.from(`\0${name}\0${name}`))
  else {
    const nonce = randomBytes(NONCE_BYTES).toString('base64')
    const client = new ScramClient({ user: name, password: passwords[user]!, nonce })
    client.verifyServerFinal(
      await authenticate(await client.respond(await authenticate(client.firstMessage))),
    )
  }
  connection.close()
}
