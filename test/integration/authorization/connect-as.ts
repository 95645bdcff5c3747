import { WireClient } from '../../support/clients/wire-client.ts'

/** Opens a connection and authenticates with SASL PLAIN. The password is `USER-secret`. */
export async function connectAs(port: number, user: string): Promise<WireClient> {
  const client = await WireClient.open(port)
  await client.call('SaslHandshake', 1, { mechanism: 'PLAIN' })
  const authBytes = Buffer.from(`\0${user}\0${user}-secret`)
  const { errorCode, errorMessage } = await client.call('SaslAuthenticate', 1, { authBytes })
  if (errorCode !== 0) throw new Error(`${user}: ${errorMessage}`)
  return client
}
