import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { afterEach, expect, test } from 'vitest'
import { defaultListGroupsRequest } from '../../../src/protocol/generated/groups.ts'
import { type BrokerProcess, startBroker } from '../../support/brokers/broker-process.ts'
import { createTopic } from '../../support/clients/create-topic.ts'
import { batchOf, produce } from '../../support/clients/kafka-request-helpers.ts'
import { WireClient } from '../../support/clients/wire-client.ts'

const OPEN_FILES = 200

let broker: BrokerProcess
const sockets: Socket[] = []

afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy()
  await broker.stop()
})

/** Opens a connection that sends nothing. The broker may close it afterwards. */
async function openIdleConnection(): Promise<void> {
  const socket = connect(broker.port, '127.0.0.1').resume()
  socket.on('error', () => {})
  sockets.push(socket)
  await once(socket, 'connect')
}

test('reserves file descriptors for logs during a connection flood, and warns once', async () => {
  broker = await startBroker({
    openFilesMax: OPEN_FILES,
    settings: {
      'log.segment.bytes': '1048576',
      'offsets.topic.num.partitions': '1',
      'connections.first.byte.timeout.ms': '0',
    },
  })
  const producer = await WireClient.open(broker.port)
  await createTopic(broker.bootstrap, 't', 1)
  for (let count = 0; count < 2 * OPEN_FILES; count++) await openIdleConnection()
  // Large enough to roll segments, which opens new files.
  const batch = batchOf(['x'.repeat(600_000)])
  for (let count = 0; count < 20; count++) expect((await produce(producer, 't', batch)).errorCode).toBe(0)
  expect(broker.log.match(/out of file descriptors/g)).toHaveLength(1)
  producer.close()
  for (const socket of sockets.splice(0)) socket.destroy()
  const late = await reconnect()
  expect((await produce(late, 't', batch)).errorCode).toBe(0)
  late.close()
  expect(await broker.stop()).toBe(0)
})

/** Reconnects until the broker accepts a request. */
async function reconnect(): Promise<WireClient> {
  for (;;) {
    const client = await WireClient.open(broker.port)
    const isAccepted = await client.call('ListGroups', 0, defaultListGroupsRequest()).then(
      () => true,
      () => false,
    )
    if (isAccepted) return client
    client.close()
  }
}
