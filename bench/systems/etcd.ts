import { startChild } from '../../test/support/runtime/child-process.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import type { Peer } from './broker-under-test.ts'

const START_MS = 10_000

/**
 * Starts a single-node etcd, which syncs before it responds. The returned client port accepts JSON over HTTP.
 */
export async function startEtcd(dataDirectory: string): Promise<Pick<Peer, 'port' | 'stop'>> {
  const [port = 0, peerPort = 0] = await freePorts(2)
  const [client, peer] = [port, peerPort].map((one) => `http://127.0.0.1:${one}`) as [string, string]
  const clients = ['--listen-client-urls', client, '--advertise-client-urls', client]
  const peers = ['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer]
  const args = ['--data-dir', dataDirectory, ...clients, ...peers, '--initial-cluster', `default=${peer}`]
  const ready = { pattern: /ready to serve client requests/, from: 'stderr', withinMs: START_MS } as const
  const { child } = await startChild('etcd', args, ready)
  return { port, stop: () => child.kill('SIGKILL') }
}
