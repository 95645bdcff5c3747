import type { RespCall, RespCommand, RespPeer } from '../../../endpoint/resp-command.ts'
import type { Permission } from '../../../model/security/permissions.ts'
import type { Command } from '../commands/command.ts'
import { HubPool } from '../pubsub/hub-pool.ts'
import { KeyspaceRouter } from '../router/keyspace-router.ts'
import type { KeyspacePort } from '../state/keyspace-command.ts'
import { sizeLimitsOf } from '../store/limits.ts'
import { keyspaceInfo } from './keyspace-info.ts'
import { KeyspaceSession, wordsOf } from './keyspace-session.ts'

/** The leader runs these commands only inside a transaction or script. */
const LOCAL_COMMANDS = ['ping', 'echo', 'select', 'unwatch']

type SessionOf = (peer: RespPeer) => KeyspaceSession

/** Returns the keyspace's part of the Redis listener. `table` lists the commands that the leader runs. */
export function redisEndpoints(port: KeyspacePort, table: readonly Command<never>[]) {
  const router = new KeyspaceRouter(port)
  return { commands: keyspaceCommands(port, router, table), infoSources: keyspaceInfo(port, router) }
}

function keyspaceCommands(
  port: KeyspacePort,
  router: KeyspaceRouter,
  table: readonly Command<never>[],
): RespCommand[] {
  const hubs = new HubPool(port)
  const byName = new Map(table.map((command) => [command.name.toUpperCase(), command]))
  const limits = () => sizeLimitsOf(port.valueBytesMax, port.featureLevel)
  const sessionOf: SessionOf = (peer) => {
    peer.session ??= new KeyspaceSession(peer, router.connect(peer), hubs, byName, limits)
    return peer.session as KeyspaceSession
  }
  return [
    ...table
      .filter(({ name }) => !LOCAL_COMMANDS.includes(name))
      .map((command) => ({ ...leaderCommand(command, sessionOf), inputLimits: limits })),
    ...transactionCommands(sessionOf),
    ...subscriptionCommands('channel', sessionOf),
    ...subscriptionCommands('pattern', sessionOf),
  ]
}

function leaderCommand(command: Command<never>, sessionOf: SessionOf): RespCommand {
  const { name, arity, syntax, keys } = command
  const last = keys.at(-1)?.last ?? 0
  return {
    name: name.toUpperCase(),
    arity,
    usage: syntax,
    summary: 'Works as in Redis, on the replicated keyspace',
    keyPositions: last === 'counted' ? [0, 0, 0] : [keys[0]?.first ?? 0, last, keys[0]?.step ?? 0],
    // The session checks the ACLs.
    requires: 'nothing',
    handle: (call, peer) => sessionOf(peer).run(command, call),
  }
}

function transactionCommands(sessionOf: SessionOf): RespCommand[] {
  const define = (
    method: 'multi' | 'exec' | 'discard' | 'watch' | 'unwatch',
    summary: string,
  ): RespCommand => ({
    name: method.toUpperCase(),
    arity: method === 'watch' ? -2 : 1,
    usage: method === 'watch' ? 'key ...' : '',
    summary,
    requires: 'nothing',
    isNeverShed: true,
    handle: (call, peer) => sessionOf(peer)[method](call),
  })
  return [
    define('multi', 'Starts a transaction'),
    define('exec', 'Runs the queued commands atomically'),
    define('discard', 'Ends a transaction without running it'),
    define('watch', 'Aborts the next transaction if a key changes first'),
    define('unwatch', 'Stops watching all keys'),
  ]
}

function subscriptionCommands(noun: 'channel' | 'pattern', sessionOf: SessionOf): RespCommand[] {
  const [kind, prefix] = noun === 'pattern' ? (['p', 'P'] as const) : (['c', ''] as const)
  return [
    {
      name: `${prefix}SUBSCRIBE`,
      arity: -2,
      usage: `${noun} ...`,
      summary: `Subscribes to ${noun}s`,
      requires: channelPermissions,
      isExclusive: true,
      handle: (call, peer) => sessionOf(peer).subscriber.subscribe(kind, wordsOf(call)),
    },
    {
      name: `${prefix}UNSUBSCRIBE`,
      arity: -1,
      usage: `[${noun}] ...`,
      summary: `Unsubscribes from the given ${noun}s, or from all`,
      requires: 'nothing',
      isExclusive: true,
      handle: (call, peer) => sessionOf(peer).subscriber.unsubscribe(kind, wordsOf(call)),
    },
  ]
}

function* channelPermissions(call: RespCall): Iterable<Permission> {
  for (let index = 0; index < call.count; index++)
    yield { operation: 'read', type: 'channel', name: call.text(index) }
}
