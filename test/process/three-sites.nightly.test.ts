import { expect, it, onTestFinished } from 'vitest'
import { defaultMetadataRequest } from '../../src/protocol/generated/metadata.ts'
import { type BrokerProcess, startBroker } from '../support/brokers/broker-process.ts'
import { PeerLinks } from '../support/brokers/peer-links.ts'
import { committedValues } from '../support/clients/committed-values.ts'
import { batchOf, createTopics, fetchOne, produce } from '../support/clients/kafka-request-helpers.ts'
import { runCli } from '../support/clients/run-cli.ts'
import { WireClient } from '../support/clients/wire-client.ts'
import { freePorts } from '../support/runtime/free-ports.ts'
import { sleep } from '../support/runtime/wait.ts'

const ROUND_TRIP_MS = 30
const WRITE_COUNT = 600

it('three broker processes 30 ms apart keep their leaders, and lose no record with a site', async () => {
  const links = new PeerLinks(ROUND_TRIP_MS / 2)
  const sites = new Map<number, { readonly broker: BrokerProcess; readonly client: WireClient }>()
  onTestFinished(async () => {
    await Promise.all([...sites.values()].map(({ broker }) => broker.stop()))
    await links.close()
  })
  for (const [index, port] of (await freePorts(3)).entries()) {
    const id = index + 1
    await links.open(id)
    links.forward(id, port)
    const settings = {
      'node.id': `${id}`,
      'broker.rack': `site-${id}`,
      'peer.listener': `127.0.0.1:${port}`,
      'peer.advertised.listener': links.addressOf(id),
      ...(id > 1 && { 'peer.join': links.addressOf(1) }),
    }
    const broker = await startBroker({ settings, readyMs: 60_000 })
    const client = await WireClient.open(broker.port)
    await client.call('Metadata', 9, { ...defaultMetadataRequest(), topics: [] })
    sites.set(id, { broker, client })
  }
  expect(await createTopics(sites.get(1)!.client, ['orders'], {}, { replicationFactor: 3 })).toBe(0)
  expect((await runCli(sites.get(1)!.broker.port, 'cluster health --brokers 3 --wait 60s')).exitCode).toBe(0)
  const partitionAt = async (id: number) =>
    (
      await sites.get(id)!.client.call('Metadata', 9, { ...defaultMetadataRequest(), topics: null })
    ).topics.find(({ name }) => name === 'orders')!.partitions[0]!
  const { leaderId, leaderEpoch } = await partitionAt(1)
  const values = Array.from({ length: WRITE_COUNT }, (_, index) => `${index}`)
  const latenciesMs: number[] = []
  for (const value of values) {
    const startMs = performance.now()
    expect((await produce(sites.get(leaderId)!.client, 'orders', batchOf([value]))).errorCode).toBe(0)
    latenciesMs.push(performance.now() - startMs)
  }
  expect(await partitionAt(1)).toMatchObject({ leaderId, leaderEpoch })

  // The site becomes unreachable without closing its connections.
  const survivors = [1, 2, 3].filter((id) => id !== leaderId)
  for (const id of survivors) {
    links.block(id, leaderId)
    links.block(leaderId, id)
  }
  const lostMs = performance.now()
  await sites.get(leaderId)!.broker.kill()
  let client: WireClient
  for (let attempt = 0; ; attempt++) {
    client = sites.get(survivors[attempt % 2]!)!.client
    if ((await produce(client, 'orders', batchOf(['last']))).errorCode === 0) break
    await sleep(10)
  }
  const failoverMs = performance.now() - lostMs
  const { records } = await fetchOne(client, 'orders', { fetchOffset: 0 })
  expect(committedValues(records!, null)).toEqual([...values, 'last'])

  latenciesMs.sort((a, b) => a - b)
  const [minMs, medianMs, p99Ms] = [0, 0.5, 0.99].map((share) => latenciesMs[share * WRITE_COUNT]!)
  console.log({ minMs, medianMs, p99Ms, failoverMs })
  // Node's timers can fire a millisecond early.
  expect(minMs).toBeGreaterThan(ROUND_TRIP_MS - 3)
  expect(medianMs).toBeLessThan(2 * ROUND_TRIP_MS)
}, 240_000)
