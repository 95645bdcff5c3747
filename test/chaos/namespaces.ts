import { spawnSync } from 'node:child_process'

/** The place of the clients in a network of brokers, whose places are their numbers from 1 on. */
export const CLIENTS = 0

/** A network in which every broker has a host of its own, and whose ways can be cut. */
export interface ChaosNetwork {
  hostOf(broker: number): string
  /** The address by which every broker reaches clients that serve something. */
  readonly clientHost: string
  /** The words before a command that has it run on a broker's host. */
  runOn(broker: number): readonly string[]
  /** From now on nothing goes from one place to another. Nobody is told: what is sent is lost, on connections that stand too. */
  cut(from: number, to: number): void
  heal(from: number, to: number): void
  /** From now on a broker sends and gets no more than so many bits a second; null: as many as it can. */
  slow(broker: number, bitsPerSecond: number | null): void
  /** Ends all connections that a broker has, as a router does that has forgotten them. */
  reset(broker: number): void
}

/** Set within the namespaces. */
const INSIDE = 'MILLRACE_CHAOS_INSIDE'
const UNSHARE = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc']
const AS_ROOT_OF_ITS_OWN = ['--user', '--map-root-user']

/** Before the table of this host's addresses, which is moved behind it. */
const CUT_PRIORITY = '50'
const LOCAL_PRIORITY = '100'

export const isInside = process.env[INSIDE] !== undefined

/**
 * Runs this program again where it has network, processes and mounts of its own, all of which end with it. Resolves to its exit code;
 * null where the machine does not let it.
 */
export function runInside(): number | null {
  const ways = [UNSHARE, [...AS_ROOT_OF_ITS_OWN, ...UNSHARE]]
  const way = ways.find((options) => spawnSync('unshare', [...options, 'ip', 'netns']).status === 0)
  if (way === undefined) return null
  const words = [...way, process.execPath, ...process.argv.slice(1)]
  const env = { ...process.env, [INSIDE]: '1' }
  // unshare ignores SIGTERM, and a signal to this process must not leave the brokers running.
  return (
    spawnSync('setpriv', ['--pdeathsig', 'KILL', 'unshare', ...words], { stdio: 'inherit', env }).status ?? 1
  )
}

/** A host for each broker, behind a router on which the clients are. Only for a program that `runInside` has started. */
export function makeNamespaces(brokers: number): ChaosNetwork {
  command('mount', '-t', 'tmpfs', 'tmpfs', '/run')
  ip('link', 'set', 'lo', 'up')
  ip('address', 'add', `${CLIENT_HOST}/32`, 'dev', 'lo')
  command('sh', '-c', 'echo 1 > /proc/sys/net/ipv4/ip_forward')
  moveLocalTable([])
  for (let broker = 1; broker <= brokers; broker++) {
    const [host, link] = [hostName(broker), linkName(broker)]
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
    runOn: (broker) => ['ip', 'netns', 'exec', hostName(broker)],
    cut: (from, to) => changeRule('add', from, to),
    heal: (from, to) => changeRule('delete', from, to),
    slow: (broker, bitsPerSecond) => {
      changeRate([], linkName(broker), bitsPerSecond)
      changeRate(['-n', hostName(broker)], 'eth0', bitsPerSecond)
    },
    reset: (broker) =>
      command('ip', 'netns', 'exec', hostName(broker), 'ss', '-K', '-t', 'state', 'connected'),
  }
}

function changeRate(where: readonly string[], device: string, bitsPerSecond: number | null): void {
  const link = [...where, 'qdisc', bitsPerSecond === null ? 'delete' : 'add', 'dev', device, 'root']
  const rate = ['tbf', 'rate', `${bitsPerSecond}bit`, 'burst', '64kb', 'latency', '400ms']
  command('tc', ...link, ...(bitsPerSecond === null ? [] : rate))
}

/** A cut takes packets where they arrive first: at the router, or, from the clients, who are there, at the broker. */
function changeRule(change: 'add' | 'delete', from: number, to: number): void {
  const where = from === CLIENTS ? ['-n', hostName(to)] : []
  const link = from === CLIENTS ? 'eth0' : linkName(from)
  const sources = from === CLIENTS ? [routerOf(to), CLIENT_HOST] : [hostOf(from)]
  const targets = to === CLIENTS ? [routerOf(from), CLIENT_HOST] : [hostOf(to)]
  for (const source of sources)
    for (const target of targets) {
      const match = ['from', source, 'to', target, 'iif', link]
      ip(...where, 'rule', change, 'priority', CUT_PRIORITY, ...match, 'blackhole')
    }
}

function moveLocalTable(where: readonly string[]): void {
  ip(...where, 'rule', 'add', 'priority', LOCAL_PRIORITY, 'lookup', 'local')
  ip(...where, 'rule', 'delete', 'priority', '0')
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
