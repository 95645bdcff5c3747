import { writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { describe, expect, it } from 'vitest'
import { BrokerOptions } from '../../src/broker/options/broker-options.ts'
import { PeerRefusedError } from '../../src/broker/peers/refusal.ts'
import type { Address } from '../../src/client/address.ts'
import { TlsError } from '../../src/security/tls/tls-options.ts'
import { StorageError } from '../../src/storage/files/storage-error.ts'
import { FakeIo } from '../../test/support/fake-io.ts'
import { testDirectory } from '../../test/support/test-directory.ts'
import { until } from '../../test/support/turns.ts'
import { CliError } from '../exit-code.ts'
import type { DefaultListeners, RunningBroker, StartBroker } from '../start-broker.ts'
import { brokerOptionsOf, type SettingsOptions, settingsOf } from '../start-settings.ts'
import { type StartOptions, start } from './start.ts'

const options: StartOptions = {
  data: '/data',
  listen: { host: '0.0.0.0', port: 9092 },
  insecure: true,
  http: { host: '127.0.0.1', port: 9644 },
  join: { host: '127.0.0.1', port: 1 },
  logLevel: 'warn',
}

class FakeRunning implements RunningBroker {
  readonly nodeId = 1
  readonly clusterId = 'cluster'
  readonly dataDirectory = '/data'
  readonly listeners = [{ host: '0.0.0.0', port: 4711 }]
  http: Address | null = null
  closed = 0
  fail: (error: Error) => void = () => {}
  onFailure(callback: (error: Error) => void): void {
    this.fail = callback
  }
  async close(): Promise<void> {
    this.closed++
  }
}

function begin(
  json = false,
  {
    isTerminal = true,
    more = {} as Partial<StartOptions>,
    http = null as Address | null,
    throughNpm = '',
    calledAs = '',
  } = {},
) {
  const io = new FakeIo()
  if (calledAs !== '') io.variables['MILLRACE_COMMAND'] = calledAs
  if (throughNpm !== '') {
    io.variables['npm_execpath'] = '/usr/lib/npm'
    io.variables['npm_package_name'] = throughNpm
  }
  if (isTerminal) io.columns = io.statusColumns = 100
  const broker = new FakeRunning()
  broker.http = http
  const running = start(io, json, { ...options, ...more }, async () => broker)
  return { io, broker, running }
}

function failing(error: Error, more: Partial<StartOptions> = {}): Promise<unknown> {
  const startBroker: StartBroker = () => Promise.reject(error)
  return start(new FakeIo(), false, { ...options, logFormat: 'pretty', ...more }, startBroker).catch(
    (reason: unknown) => reason,
  )
}

const systemError = (code: string, more: object): Error => Object.assign(new Error(code), { code, ...more })

describe('a broker that runs', () => {
  it('says where it is and how to go on, and ends at a signal', async () => {
    const { io, broker, running } = begin()
    await until(() => io.outText !== '')
    expect(io.outText).toContain('Kafka       0.0.0.0:4711')
    expect(io.outText).toContain('kcat -b 127.0.0.1:4711 -L')
    expect(io.outText).toContain('millrace consume greetings --bootstrap 127.0.0.1:4711')
    io.interrupt()
    expect(await running).toBe(0)
    expect(broker.closed).toBe(1)
    expect(io.exitedAtOnce).toBeNull()
  })

  it('run through npm names the command as npm knows it', async () => {
    const { io } = begin(false, { throughNpm: 'app' })
    await until(() => io.outText !== '')
    expect(io.outText).toContain('  npx millrace consume greetings')
    expect(io.outText).toContain('\nRun npx millrace --help for')
  })

  it('called by its path names that', async () => {
    const { io } = begin(false, { calledAs: '../clone/millrace' })
    await until(() => io.outText !== '')
    expect(io.outText).toContain('  ../clone/millrace consume greetings')
  })

  it('of a clone names the command of the clone', async () => {
    const { io } = begin(false, { throughNpm: 'millrace' })
    await until(() => io.outText !== '')
    expect(io.outText).toContain('  ./millrace consume greetings')
  })

  it('says where HTTP is, or how to get it', async () => {
    const without = begin()
    const withHttp = begin(false, { http: { host: '0.0.0.0', port: 4712 } })
    await until(() => without.io.outText !== '' && withHttp.io.outText !== '')
    expect(without.io.outText).toContain('HTTP        off (enable it with --http HOST:PORT')
    expect(withHttp.io.outText).toContain('http://127.0.0.1:4712/health/ready')
  })

  it('says what acks=all means', async () => {
    const asSet = async (set: Record<string, string>) => {
      const { io } = begin(false, { more: { set } })
      await until(() => io.outText !== '')
      return io.outText
    }
    expect(await asSet({})).toContain('fsynced to disk before they are acknowledged')
    expect(await asSet({ durability: 'cached' })).toContain('(durability=cached)')
  })

  it('without a terminal prints nothing but its log, an object a line', async () => {
    const { io, running } = begin(false, {
      isTerminal: false,
      more: { logLevel: 'info' },
      http: { host: '127.0.0.1', port: 4712 },
    })
    await until(() => io.notes.length > 0)
    expect(JSON.parse(io.notes[0]!)).toMatchObject({
      level: 'info',
      msg: 'ready',
      listeners: '0.0.0.0:4711',
      http: '127.0.0.1:4712',
      dataDirectory: '/data',
    })
    io.interrupt()
    expect(await running).toBe(0)
    expect(io.notes.map((line) => (JSON.parse(line) as { msg: string }).msg)).toEqual([
      'ready',
      'stopping',
      'stopped',
    ])
    expect(io.outText).toBe('')
  })

  it('outlives whoever reads what it says', async () => {
    const { io } = begin()
    await until(() => io.outText !== '')
    expect(io.outlivesReaders).toBe(true)
  })

  it('writes down a fault of its own, with the stack, and ends at once', async () => {
    const { io } = begin(false, { isTerminal: false })
    await until(() => io.fault.length > 0)
    io.fault(new TypeError('x is undefined'))
    expect(JSON.parse(io.notes.at(-1)!)).toMatchObject({
      level: 'error',
      reason: 'x is undefined',
      stack: expect.stringContaining('start.test'),
    })
    expect(io.exitedAtOnce).toBe(1)
  })

  it('that cannot start tells it in its log too', async () => {
    const io = new FakeIo()
    const code = await start(io, false, options, () => Promise.reject(new StorageError('locked', '/d', 'x')))
    expect(code).toBe(1)
    expect(JSON.parse(io.notes[0]!)).toMatchObject({ level: 'error', msg: 'fatal error, shutting down' })
  })

  it('prints one JSON line when that is asked for', async () => {
    const { io, running } = begin(true)
    await until(() => io.outText !== '')
    expect(io.outText.split('\n')).toHaveLength(2)
    expect(JSON.parse(io.outText)).toMatchObject({
      ready: true,
      port: 4711,
      nodeId: 1,
      clusterId: 'cluster',
      dataDirectory: '/data',
    })
    io.interrupt()
    await running
    expect(io.notes).toEqual([])
  })

  it('tells in its log that it stops, whatever it prints', async () => {
    const { io, running } = begin(true, { isTerminal: false, more: { logLevel: 'info' } })
    await until(() => io.outText !== '')
    io.interrupt()
    await running
    expect(io.notes.map((line) => (JSON.parse(line) as { msg: string }).msg)).toEqual(['stopping', 'stopped'])
  })

  it('says where clients of Redis and Envoy find it, where it was asked to serve them', async () => {
    const set = { 'resp.listener': '127.0.0.1:6380', 'rls.listener': '127.0.0.1:8081' }
    const { io, running } = begin(false, { more: { set } })
    await until(() => io.outText !== '')
    expect(io.outText).toMatch(/Redis +127.0.0.1:6380\n +Envoy RLS +127.0.0.1:8081\n/)
    io.interrupt()
    await running
  })

  it('ends at once at a second signal', async () => {
    const { io, broker, running } = begin()
    await until(() => io.outText !== '')
    broker.close = () => new Promise(() => {})
    io.interrupt()
    io.interrupt()
    expect(io.exitedAtOnce).toBe(1)
    void running
  })

  it('ends with the reason when its directory fails', async () => {
    const { io, broker, running } = begin()
    await until(() => io.outText !== '')
    broker.fail(new StorageError('no-space', '/data/t-0/0.log', 'write failed'))
    await expect(running).rejects.toEqual(
      new CliError(
        'not enough disk space to write /data/t-0/0.log: free up space, or choose another data directory with --data',
      ),
    )
    expect(broker.closed).toBe(1)
  })
})

it('a broker may go on without a port for other brokers, or for HTTP, only where nobody has asked for one', async () => {
  const defaults = async (more: Partial<StartOptions>): Promise<DefaultListeners> => {
    const told: DefaultListeners[] = []
    const startBroker: StartBroker = (_options, given) => {
      told.push(given)
      return Promise.reject(new CliError('enough'))
    }
    await start(new FakeIo(), true, { logLevel: 'warn', ...more }, startBroker).catch(() => {})
    return told[0]!
  }
  const address = { host: '127.0.0.1', port: 9644 }
  expect(await defaults({})).toEqual({ mayBeAlone: true, mayBeWithoutHttp: true })
  expect(await defaults({ peer: address })).toEqual({ mayBeAlone: false, mayBeWithoutHttp: true })
  expect(await defaults({ http: address })).toEqual({ mayBeAlone: true, mayBeWithoutHttp: false })
  const set = { 'peer.listener': '127.0.0.1:9192', 'http.listener': '127.0.0.1:9644' }
  expect(await defaults({ set })).toEqual({ mayBeAlone: false, mayBeWithoutHttp: false })
})

describe('a broker that cannot start says in one line what to do', () => {
  it.each([
    [
      systemError('EADDRINUSE', { syscall: 'listen', address: '127.0.0.1', port: 9092 }),
      '127.0.0.1:9092 is already in use: stop the process that uses it',
    ],
    [
      systemError('EACCES', { syscall: 'listen', address: '127.0.0.1', port: 80 }),
      'no permission to listen on 127.0.0.1:80: choose a port of 1024 or higher',
    ],
    [
      systemError('EADDRNOTAVAIL', { syscall: 'listen', address: '192.0.2.1', port: 9092 }),
      'cannot listen on 192.0.2.1, which is not an address of this machine',
    ],
    [
      systemError('EADDRINUSE', { syscall: 'listen', address: '127.0.0.1', port: 9644 }),
      '127.0.0.1:9644 is already in use: stop the process that uses it, or choose another address with --http HOST:PORT',
    ],
    [
      systemError('EADDRINUSE', { syscall: 'listen', address: '127.0.0.1', port: 9192 }),
      '127.0.0.1:9192 is already in use: stop the process that uses it, or choose another address with --peer HOST:PORT',
    ],
    [
      new PeerRefusedError('wrong-secret', 'the other side does not know the secret'),
      'failed to join the cluster at 127.0.0.1:1: the other side does not know the secret',
    ],
    [
      systemError('EACCES', { syscall: 'mkdir' }),
      'no permission to access the data directory /data: change its owner',
    ],
    [systemError('ENOTDIR', { syscall: 'mkdir' }), '/data is not a directory'],
    [systemError('EMFILE', { syscall: 'open' }), 'too many open files'],
    [
      new StorageError('locked', '/data/.lock', 'in use by process 4711'),
      'the data directory /data is in use by process 4711: stop that process',
    ],
    [
      new StorageError('locked', '/data/.lock', 'taken'),
      'the data directory /data is in use by another process: stop that process',
    ],
    [
      new StorageError('io', '/data', 'x', { cause: systemError('EROFS', {}) }),
      'the data directory /data is on a read-only file system',
    ],
    [new StorageError('corrupt', '/data/journal', 'bad sum'), '/data/journal: bad sum (the data is corrupt'],
  ])('%s', async (error, text) => {
    const reason = await failing(error)
    expect(reason).toBeInstanceOf(CliError)
    expect((reason as CliError).message).toContain(text)
    expect((reason as CliError).message).not.toContain('\n')
    expect((reason as CliError).exitCode).toBe(1)
  })

  it.each(['resp.listener', 'rls.listener'])('and names the setting of %s', async (name) => {
    const error = systemError('EADDRINUSE', { syscall: 'listen', address: '127.0.0.1', port: 6380 })
    const reason = await failing(error, { set: { [name]: '127.0.0.1:6380' } })
    expect((reason as CliError).message).toContain(`or choose another address with --set ${name}=HOST:PORT`)
  })

  it('and that a setting names a certificate that is not there', async () => {
    const message = 'ssl.keystore.location: there is no file x.pem'
    expect(await failing(new TlsError(message))).toMatchObject({ message, exitCode: 2 })
  })

  it('but a fault of our own is not dressed up', async () => {
    const bug = new TypeError('x is undefined')
    expect(await failing(bug)).toBe(bug)
  })
})

describe('settings', () => {
  const file = join(testDirectory(), 'server.properties')
  writeFileSync(file, 'listeners=PLAINTEXT://a:1\nlog.dirs=/from/file\nnum.partitions=4\n')
  const told = (more: Partial<StartOptions>) => Object.fromEntries(settingsOf(more).values)

  it('have defaults', () => {
    expect(told({})).toEqual({
      'log.dirs': resolve('millrace-data'),
      listeners: 'PLAINTEXT://127.0.0.1:9092',
      'http.listener': '127.0.0.1:9644',
      'peer.listener': '127.0.0.1:9192',
    })
  })

  it('let others use what has no password where --insecure says so', () => {
    expect(told({ insecure: true })).toMatchObject({ 'listeners.remote': 'true' })
  })

  it('that let everybody on the network use a broker are refused, unless --insecure says so', () => {
    const fault = (more: SettingsOptions): string | null => {
      try {
        brokerOptionsOf(settingsOf({ data: '/d', ...more }))
        return null
      } catch (error) {
        return (error as Error).message
      }
    }
    const everywhere = { host: '', port: 9092 }
    expect(fault({ listen: everywhere })).toMatch(
      /^listener PLAINTEXT accepts remote connections without authentication: .* or pass --insecure$/,
    )
    expect(fault({ listen: everywhere, peer: everywhere })).toMatch(
      /^listeners PLAINTEXT and PEER accept remote connections/,
    )
    expect(fault({ listen: everywhere, insecure: true })).toBe(null)
    for (const name of ['HTTP', 'RESP', 'RLS', 'PEER']) {
      const at = (address: string) => ({ [`${name.toLowerCase()}.listener`]: address })
      for (const address of ['127.0.0.1:0', 'localhost:0', '[::1]:0', 'none'])
        expect(fault({ set: at(address) })).toBe(null)
      for (const address of [':8081', '0.0.0.0:0', 'broker.example:8081', '127.example.com:1']) {
        expect(fault({ set: at(address) })).toMatch(`listener ${name} accepts remote connections`)
        expect(fault({ set: at(address), insecure: true })).toBe(null)
      }
    }
    const set = {
      listeners: 'SASL_SSL://:9092,SSL://:9093',
      'ssl.client.auth': 'required',
      'peer.secret': 'x',
    }
    expect(fault({ set, peer: everywhere })).toBe(null)
    expect(fault({ set: { ...set, 'ssl.client.auth': 'requested' } })).toMatch(
      /^listener SSL accepts remote connections/,
    )
  })

  it('leave the usual port for HTTP to another listener that is to have it', () => {
    expect(told({ listen: { host: '127.0.0.1', port: 9644 } })).not.toHaveProperty(['http.listener'])
    expect(told({ peer: { host: '', port: 9644 } })).not.toHaveProperty(['http.listener'])
  })

  it('use the data directory given by --set log.dir', () => {
    const settings = told({ set: { 'log.dir': '/d' } })
    expect(settings).toMatchObject({ 'log.dir': '/d' })
    expect(Object.keys(settings)).not.toContain('log.dirs')
  })

  it('come from the file, over it from the options, over those from --set', () => {
    expect(told({ config: file })).toEqual({
      listeners: 'PLAINTEXT://a:1',
      'log.dirs': '/from/file',
      'num.partitions': '4',
      'http.listener': '127.0.0.1:9644',
      'peer.listener': '127.0.0.1:9192',
    })
    const over = {
      config: file,
      data: '/d',
      listen: { host: '::1', port: 2 },
      advertise: { host: 'b', port: 3 },
      http: { host: '::1', port: 4 },
      peer: { host: '::1', port: 5 },
      join: { host: 'c', port: 6 },
      set: { 'num.partitions': '5' },
    }
    expect(told(over)).toEqual({
      listeners: 'PLAINTEXT://[::1]:2',
      'advertised.listeners': 'PLAINTEXT://b:3',
      'http.listener': '[::1]:4',
      'peer.listener': '[::1]:5',
      'peer.join': 'c:6',
      'log.dirs': '/d',
      'num.partitions': '5',
    })
  })

  it('of a broker that others could not reach in their cluster are refused, with what to change', () => {
    const fault = (more: SettingsOptions): unknown => {
      try {
        return brokerOptionsOf(
          settingsOf({ peers: [{ host: 'mill.example', port: 9192 }], insecure: true, ...more }),
        )
      } catch (error) {
        return (error as Error).message
      }
    }
    const peer = { host: '', port: 9192 }
    expect(fault({})).toMatch(
      /cannot reach this broker's peer listener at 127\.0\.0\.1:9192: start this broker with --peer :9192$/,
    )
    expect(fault({ peer })).toMatch(
      /cannot reach this broker at 127\.0\.0\.1:9092: start this broker with --listen :9092$/,
    )
    expect(fault({ peer, advertise: { host: 'b', port: 1 } })).toBeInstanceOf(BrokerOptions)
    expect(fault({ peer, listen: { host: '', port: 9092 } })).toBeInstanceOf(BrokerOptions)
    const besides = {
      listeners: 'HOST://:9092,INSIDE://:19092',
      'advertised.listeners': 'HOST://127.0.0.1:9092,INSIDE://b:19092',
      'listener.security.protocol.map': 'HOST:PLAINTEXT,INSIDE:PLAINTEXT',
    }
    expect(fault({ peer, set: besides })).toBeInstanceOf(BrokerOptions)
  })

  describe('of a file', () => {
    const odd = join(testDirectory(), 'odd.properties')
    writeFileSync(odd, '# ours\nlog.retention.hour=3\n\nnum.partitions=4\nzookeeper.connect=z:2181\n')

    it('that are none are left out, and told with file and line', async () => {
      const { io, running } = begin(false, { isTerminal: false, more: { config: odd } })
      await until(() => io.notes.length > 1)
      io.interrupt()
      await running
      const warnings = io.notes
        .map((line) => JSON.parse(line) as { level: string; msg: string; setting?: string })
        .filter(({ level }) => level === 'warn')
      expect(warnings).toMatchObject([
        {
          location: `${odd}:2`,
          msg: expect.stringMatching(
            /^ignored a setting in the config file: Unknown configuration log.retention.hour; did you mean log.retention.hours .*$/,
          ),
        },
        { location: `${odd}:5`, msg: expect.stringContaining('zookeeper.connect') },
      ])
      expect(told({ config: odd })).toMatchObject({ 'num.partitions': '4' })
    })

    it('that are wrong are named with file and line, those of the command line without', () => {
      const wrong = join(testDirectory(), 'wrong.properties')
      writeFileSync(wrong, 'num.partitions=x\nlisteners=\\\n  OTHER://a:1\nlog.dirs=/d\n')
      const fault = (more: Partial<StartOptions>): string => {
        try {
          brokerOptionsOf(settingsOf({ config: wrong, ...more }))
          return ''
        } catch (error) {
          expect(error).toMatchObject({ exitCode: 2 })
          return (error as Error).message
        }
      }
      expect(fault({})).toBe(
        `${wrong}:1: Invalid value x for configuration num.partitions: Not a number of type INT`,
      )
      expect(fault({ set: { 'num.partitions': '1' } })).toBe(
        `${wrong}:2: listeners: listener.security.protocol.map has no protocol for OTHER; add an entry such as OTHER:SASL_SSL`,
      )
      expect(fault({ set: { 'num.partitions': 'y' } })).toMatch(/^Invalid value y for configuration num/)
    })
  })
})
