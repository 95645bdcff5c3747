import type { Network } from '../../../src/base/network.ts'
import { ConnectionError } from '../../../src/kafka-client/client-error.ts'
import { Connection, type ConnectionOptions } from '../../../src/kafka-client/connection/connection.ts'
import { negotiate } from '../../../src/kafka-client/connection/version-negotiation.ts'
import { ClientConnection } from './client-connection.ts'

/** Connects the production Kafka client over the simulated network. */
export async function openSimulatedConnection(
  network: Network,
  options: ConnectionOptions,
): Promise<Connection> {
  const { address, environment, requestTimeoutMs } = options
  const wire = await ClientConnection.open(network, address.host, address.port, environment).catch(
    (error: Error) => {
      throw new ConnectionError(address, error.message, { sent: false })
    },
  )
  const connection = Connection.over((request) => {
    const size = Buffer.alloc(4)
    size.writeInt32BE(request.length)
    return wire.send('a request', [size, request], (frame) => frame, requestTimeoutMs)
  }, options)
  connection.onClose(() => wire.close('the client has closed the connection'))
  await negotiate(connection)
  return connection
}
