import { spawnSync } from 'node:child_process'

/** The network node id of the clients. Brokers use their broker ids, which start at 1. */
export const CLIENTS = 0

/** A network with one host per broker and links that can be blocked. */
export interface ChaosNetwork {
  hostOf(broker: number): string
  /** The address at which brokers reach servers in the test process. */
  readonly clientHost: string
  /** The arguments to put before a command to run it on a broker's host. */
  commandPrefix(broker: number): readonly string[]
  /** Silently drops all packets in one direction, including those of established connections. */
  block(from: number, to: number): void
  unblock(from: number, to: number): void
  /** Limits a broker's bandwidth in both directions. Pass null to remove the limit. */
  throttle(broker: number, bitsPerSecond: number | null): void
  /** Resets all TCP connections of a broker, like a router that has lost its connection table. */
  reset(broker: number): void
}

/** The environment variable that is set inside the namespaces. */
const INSIDE = 'MILLRACE_CHAOS_INSIDE'
const UNSHARE = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc']
const USER_NAMESPACE = ['--user', '--map-root-user']

/** Blocking rules must match before the local routing table, so that table gets a lower priority. */
const BLOCK_PRIORITY = '50'
const LOCAL_PRIORITY = '100'

/** Whether this is the process that `runInNamespace` has started. */
export const isInNamespace = process.env[INSIDE] !== undefined

/**
 * Runs a harness in new namespaces, and resolves to whether it passed. Skips it if they are unavailable.
 * The namespaces have no internet access, so `download` runs before them to fill the caches that `run` needs.
 */
export async function runInNamespace(
  run: () => Promise<boolean>,
  download?: () => Promise<unknown>,
): Promise<boolean> {
  if (!isInNamespace) {
    await download?.()
    const code = rerunInNamespace()
    if (code === null) console.log('skipped: cannot create network namespaces (unshare)')
    return code === null || code === 0
  }
  // PID 1 of a namespace ignores signals that it has no handler for. Its exit kills all other processes.
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => process.exit(1))
  return await run()
}

/**
 * Reruns this program in new network, PID and mount namespaces, which are removed when it exits. Returns its
 * exit code, or null if namespaces are unavailable.
 */
function rerunInNamespace(): number | null {
  const candidates = [UNSHARE, [...USER_NAMESPACE, ...UNSHARE]]
  const flags = candidates.find((options) => spawnSync('unshare', [...options, 'ip', 'netns']).status === 0)
  if (flags === undefined) return null
  const args = [...flags, process.execPath, ...process.argv.slice(1)]
  const env = { ...process.env, [INSIDE]: '1' }
  // unshare ignores SIGTERM, and a signal to this process must not leave the brokers running.
  return (
    spawnSync('setpriv', ['--pdeathsig', 'KILL', 'unshare', ...args], { stdio: 'inherit', env }).status ?? 1
  )
}

/**
 * Creates one network namespace per broker, connected by a router that also hosts the clients. The program
 * must have been started by `runInNamespace`.
 */
export function createNetwork(brokers: number): ChaosNetwork {
  command('mount', '-t', 'tmpfs', 'tmpfs', '/run')
  ip('link', 'set', 'lo', 'up')
  ip('address', 'add', `${CLIENT_HOST}/32`, 'dev', 'lo')
  command('sh', '-c', 'echo 1 > /proc/sys/net/ipv4/ip_forward')
  moveLocalTable([])
  for (let broker = 1; broker <= brokers; broker++) {
    const host = hostName(broker)
    const link = linkName(broker)
    ip('netns', 'add', host)
    ip('link', 'add', link, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', host)
    ip('address', 'add', `${routerOf(broker)}/24`, 'dev', link)
    ip('link', 'set', link, 'up')
    ip('-n', host, 'address', 'add', `${hostOf(broker)}/24`, 'dev', 'eth0')
    for (const device of ['lo', 'eth0']) ip('-n', host, 'link', 'set', device, 'up')
    ip('-n', host, 'route', 'add', 'default', 'via', routerOf(broker))
    moveLocalTable(['-n', host])
  }
  return {
    hostOf,
    clientHost: CLIENT_HOST,
    commandPrefix: (broker) => ['ip', 'netns', 'exec', hostName(broker)],
    block: (from, to) => changeRule('add', from, to),
    unblock: (from, to) => changeRule('delete', from, to),
    throttle: (broker, bitsPerSecond) => {
      changeRate([], linkName(broker), bitsPerSecond)
      changeRate(['-n', hostName(broker)], 'eth0', bitsPerSecond)
    },
    reset: (broker) =>
      command('ip', 'netns', 'exec', hostName(broker), 'ss', '-K', '-t', 'state', 'connected'),
  }
}

function changeRate(namespaceArgs: readonly string[], device: string, bitsPerSecond: number | null): void {
  const link = [...namespaceArgs, 'qdisc', bitsPerSecond === null ? 'delete' : 'add', 'dev', device, 'root']
  const rate = ['tbf', 'rate', `${bitsPerSecond}bit`, 'burst', '64kb', 'latency', '400ms']
  command('tc', ...link, ...(bitsPerSecond === null ? [] : rate))
}

/**
 * Adds or deletes the routing rules that drop packets from one node to another at their first hop. That is
 * the router, or the broker for packets from clients, which run on the router.
 */
function changeRule(change: 'add' | 'delete', from: number, to: number): void {
  const namespaceArgs = from === CLIENTS ? ['-n', hostName(to)] : []
  const link = from === CLIENTS ? 'eth0' : linkName(from)
  const sources = from === CLIENTS ? [routerOf(to), CLIENT_HOST] : [hostOf(from)]
  const targets = to === CLIENTS ? [routerOf(from), CLIENT_HOST] : [hostOf(to)]
  for (const source of sources)
    for (const target of targets) {
      const match = ['from', source, 'to', target, 'iif', link]
      ip(...namespaceArgs, 'rule', change, 'priority', BLOCK_PRIORITY, ...match, 'blackhole')
    }
}

function moveLocalTable(namespaceArgs: readonly string[]): void {
  ip(...namespaceArgs, 'rule', 'add', 'priority', LOCAL_PRIORITY, 'lookup', 'local')
  ip(...namespaceArgs, 'rule', 'delete', 'priority', '0')
}

const CLIENT_HOST = '10.77.0.1'
const hostName = (broker: number): string => `broker${broker}`
const linkName = (broker: number): string => `to-broker${broker}`
const hostOf = (broker: number): string => `10.77.${broker}.2`
const routerOf = (broker: number): string => `10.77.${broker}.1`

function ip(...args: readonly string[]): void {
  command('ip', ...args)
}

function command(name: string, ...args: readonly string[]): void {
  const { status, stderr } = spawnSync(name, args, { encoding: 'utf8' })
  if (status !== 0) throw new Error(`${name} ${args.join(' ')}: ${stderr}`)
}
