import { writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { describe, expect, it } from 'vitest'
import { FakeIo } from '../../../test/support/fakes/fake-cli-io.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { until } from '../../../test/support/runtime/wait.ts'
import { BrokerOptions } from '../../broker/options/broker-options.ts'
import { PeerRejectedError } from '../../broker/peers/peer-rejected-error.ts'
import type { Address } from '../../kafka-client/connection/address.ts'
import { TlsError } from '../../security/tls/tls-options.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import { CliError } from '../common/cli-error.ts'
import type { OptionalListeners, RunningBroker, StartBroker } from './start-broker.ts'
import { runStartCommand, type StartOptions } from './start-command.ts'
import { type BrokerConfigFlags, buildBrokerOptions, resolveStartupSettings } from './startup-settings.ts'

const options: StartOptions = {
  data: '/data',
  listen: { host: '0.0.0.0', port: 9092 },
  insecure: true,
  http: { host: '127.0.0.1', port: 9644 },
  join: { host: '127.0.0.1', port: 1 },
  logLevel: 'warn',
}

class FakeRunningBroker implements RunningBroker {
  readonly nodeId = 1
  readonly clusterId = 'cluster'
  readonly dataDirectory = '/data'
  readonly portal = null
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

function startFake(
  json = false,
  {
    isTerminal = true,
    overrides = {} as Partial<StartOptions>,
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
  if (isTerminal) io.columns = io.stderrColumns = 100
  const broker = new FakeRunningBroker()
  broker.http = http
  const running = runStartCommand(io, json, { ...options, ...overrides }, async () => broker)
  return { io, broker, running }
}

function startWithError(error: Error, overrides: Partial<StartOptions> = {}): Promise<unknown> {
  const startBroker: StartBroker = () => Promise.reject(error)
  return runStartCommand(
    new FakeIo(),
    false,
    { ...options, logFormat: 'pretty', ...overrides },
    startBroker,
  ).catch((reason: unknown) => reason)
}

const systemError = (code: string, overrides: object): Error =>
  Object.assign(new Error(code), { code, ...overrides })

describe('millrace start', () => {
  it('prints its address and example commands, and stops on a signal', async () => {
    const { io, broker, running } = startFake()
    await until(() => io.outText !== '')
    expect(io.outText).toContain('Kafka       0.0.0.0:4711')
    expect(io.outText).toContain('kcat -b 127.0.0.1:4711 -L')
    expect(io.outText).toContain('millrace consume greetings --bootstrap 127.0.0.1:4711')
    io.interrupt()
    expect(await running).toBe(0)
    expect(broker.closed).toBe(1)
    expect(io.exitedAtOnce).toBeNull()
  })

  it('uses npx in the examples when run through npm', async () => {
    const { io } = startFake(false, { throughNpm: 'app' })
    await until(() => io.outText !== '')
    expect(io.outText).toContain('  npx millrace consume greetings')
    expect(io.outText).toContain('\nRun npx millrace --help for')
  })

  it('uses its path in the examples when invoked by path', async () => {
    const { io } = startFake(false, { calledAs: '../clone/millrace' })
    await until(() => io.outText !== '')
    expect(io.outText).toContain('  ../clone/millrace consume greetings')
  })

  it('uses ./millrace in the examples when run from a Git clone', async () => {
    const { io } = startFake(false, { throughNpm: 'millrace' })
    await until(() => io.outText !== '')
    expect(io.outText).toContain('  ./millrace consume greetings')
  })

  it('prints the HTTP address, or how to enable HTTP', async () => {
    const without = startFake()
    const withHttp = startFake(false, { http: { host: '0.0.0.0', port: 4712 } })
    await until(() => without.io.outText !== '' && withHttp.io.outText !== '')
    expect(without.io.outText).toContain('HTTP        off (enable it with --http HOST:PORT')
    expect(withHttp.io.outText).toContain('http://127.0.0.1:4712/health/ready')
  })

  it('prints https URLs if the HTTP listener uses TLS', async () => {
    const set = {
      'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,HTTP:SSL',
      'ssl.keystore.type': 'PEM',
      'ssl.keystore.location': 'broker.pem',
    }
    const { io } = startFake(false, { overrides: { set }, http: { host: '127.0.0.1', port: 4712 } })
    await until(() => io.outText !== '')
    expect(io.outText).toContain('https://127.0.0.1:4712/docs')
    expect(io.outText).toContain('console     https://127.0.0.1:4712/console/')
  })

  it('prints the durability guarantee of acks=all', async () => {
    const bannerWith = async (set: Record<string, string>) => {
      const { io } = startFake(false, { overrides: { set } })
      await until(() => io.outText !== '')
      return io.outText
    }
    expect(await bannerWith({})).toContain('fsynced to disk before they are acknowledged')
    expect(await bannerWith({ durability: 'cached' })).toContain('(durability=cached)')
  })

  it('prints only JSON log lines without a terminal', async () => {
    const { io, running } = startFake(false, {
      isTerminal: false,
      overrides: { logLevel: 'info' },
      http: { host: '127.0.0.1', port: 4712 },
    })
    await until(() => io.notes.length > 0)
    expect(JSON.parse(io.notes[0]!)).toMatchObject({
      level: 'info',
      msg: 'ready',
      listeners: '0.0.0.0:4711',
      http: '127.0.0.1:4712',
      console: 'http://127.0.0.1:4712/console/',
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

  it('keeps running if its output pipes close', async () => {
    const { io } = startFake()
    await until(() => io.outText !== '')
    expect(io.outlivesReaders).toBe(true)
  })

  it('logs an uncaught exception with its stack and exits immediately', async () => {
    const { io } = startFake(false, { isTerminal: false })
    await until(() => io.uncaughtErrorHandler.length > 0)
    io.uncaughtErrorHandler(new TypeError('x is undefined'))
    expect(JSON.parse(io.notes.at(-1)!)).toMatchObject({
      level: 'error',
      reason: 'x is undefined',
      stack: expect.stringContaining('start-command.test'),
    })
    expect(io.exitedAtOnce).toBe(1)
  })

  it('logs a startup failure', async () => {
    const io = new FakeIo()
    const code = await runStartCommand(io, false, options, () =>
      Promise.reject(new StorageError('locked', '/d', 'x')),
    )
    expect(code).toBe(1)
    expect(JSON.parse(io.notes[0]!)).toMatchObject({ level: 'error', msg: 'fatal error, shutting down' })
  })

  it('prints one JSON line with --json', async () => {
    const { io, running } = startFake(true)
    await until(() => io.outText !== '')
    expect(io.outText.split('\n')).toHaveLength(2)
    expect(JSON.parse(io.outText)).toMatchObject({
      ready: true,
      console: null,
      port: 4711,
      node_id: 1,
      cluster_id: 'cluster',
      data_directory: '/data',
    })
    io.interrupt()
    await running
    expect(io.notes).toEqual([])
  })

  it('logs the shutdown even with --json', async () => {
    const { io, running } = startFake(true, { isTerminal: false, overrides: { logLevel: 'info' } })
    await until(() => io.outText !== '')
    io.interrupt()
    await running
    expect(io.notes.map((line) => (JSON.parse(line) as { msg: string }).msg)).toEqual(['stopping', 'stopped'])
  })

  it('prints the Redis, Envoy and portal listener addresses if they are enabled', async () => {
    const set = {
      'resp.listener': '127.0.0.1:6380',
      'rls.listener': '127.0.0.1:8081',
      'webhook.portal.listener': ':9645',
    }
    const { io, running } = startFake(false, { overrides: { set } })
    await until(() => io.outText !== '')
    expect(io.outText).toMatch(
      /Redis +127.0.0.1:6380\n +Envoy RLS +127.0.0.1:8081\n +portal +http:..127.0.0.1:9645\n/,
    )
    io.interrupt()
    await running
  })

  it('exits immediately on a second signal', async () => {
    const { io, broker, running } = startFake()
    await until(() => io.outText !== '')
    broker.close = () => new Promise(() => {})
    io.interrupt()
    io.interrupt()
    expect(io.exitedAtOnce).toBe(1)
    void running
  })

  it('stops and reports the cause if the data directory fails', async () => {
    const { io, broker, running } = startFake()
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

it('treats the peer and HTTP listeners as optional unless they are configured explicitly', async () => {
  const defaults = async (overrides: Partial<StartOptions>): Promise<OptionalListeners> => {
    const resolved: OptionalListeners[] = []
    const startBroker: StartBroker = (_options, listeners) => {
      resolved.push(listeners)
      return Promise.reject(new CliError('enough'))
    }
    await runStartCommand(new FakeIo(), true, { logLevel: 'warn', ...overrides }, startBroker).catch(() => {})
    return resolved[0]!
  }
  const address = { host: '127.0.0.1', port: 9644 }
  expect(await defaults({})).toEqual({ isPeerListenerOptional: true, isHttpListenerOptional: true })
  expect(await defaults({ peer: address })).toEqual({
    isPeerListenerOptional: false,
    isHttpListenerOptional: true,
  })
  expect(await defaults({ http: address })).toEqual({
    isPeerListenerOptional: true,
    isHttpListenerOptional: false,
  })
  const set = { 'peer.listener': '127.0.0.1:9192', 'http.listener': '127.0.0.1:9644' }
  expect(await defaults({ set })).toEqual({ isPeerListenerOptional: false, isHttpListenerOptional: false })
})

describe('startup errors', () => {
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
      new PeerRejectedError('wrong-secret', 'the other side does not know the secret'),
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
  ])('explains %s in one line', async (error, text) => {
    const reason = await startWithError(error)
    expect(reason).toBeInstanceOf(CliError)
    expect((reason as CliError).message).toContain(text)
    expect((reason as CliError).message).not.toContain('\n')
    expect((reason as CliError).exitCode).toBe(1)
  })

  it.each(['resp.listener', 'rls.listener', 'webhook.portal.listener'])(
    'names the setting %s if its port is in use',
    async (name) => {
      const error = systemError('EADDRINUSE', { syscall: 'listen', address: '127.0.0.1', port: 6380 })
      const reason = await startWithError(error, { set: { [name]: '127.0.0.1:6380' } })
      expect((reason as CliError).message).toContain(`or choose another address with --set ${name}=HOST:PORT`)
    },
  )

  it('reports a missing certificate file as a usage error', async () => {
    const message = 'ssl.keystore.location: there is no file x.pem'
    expect(await startWithError(new TlsError(message))).toMatchObject({ message, exitCode: 2 })
  })

  it('rethrows an unexpected error unchanged', async () => {
    const bug = new TypeError('x is undefined')
    expect(await startWithError(bug)).toBe(bug)
  })
})

describe('startup settings', () => {
  const file = join(testDirectory(), 'server.properties')
  writeFileSync(file, 'listeners=PLAINTEXT://a:1\nlog.dirs=/from/file\nnum.partitions=4\n')
  const resolved = (overrides: Partial<StartOptions>) =>
    Object.fromEntries(resolveStartupSettings(overrides).values)

  it('have defaults', () => {
    expect(resolved({})).toEqual({
      'log.dirs': resolve('millrace-data'),
      listeners: 'PLAINTEXT://127.0.0.1:9092',
      'http.listener': '127.0.0.1:9644',
      'peer.listener': '127.0.0.1:9192',
    })
  })

  it('allow unauthenticated remote access with --insecure', () => {
    expect(resolved({ insecure: true })).toMatchObject({ 'listeners.remote': 'true' })
  })

  it('reject unauthenticated remote listeners without --insecure', () => {
    const validationError = (overrides: BrokerConfigFlags): string | null => {
      try {
        buildBrokerOptions(resolveStartupSettings({ data: '/d', ...overrides }))
        return null
      } catch (error) {
        return (error as Error).message
      }
    }
    const allInterfaces = { host: '', port: 9092 }
    expect(validationError({ listen: allInterfaces })).toMatch(
      /^listener PLAINTEXT accepts remote connections without authentication: .* or pass --insecure$/,
    )
    expect(validationError({ listen: allInterfaces, peer: allInterfaces })).toMatch(
      /^listeners PLAINTEXT and PEER accept remote connections/,
    )
    expect(validationError({ listen: allInterfaces, insecure: true })).toBe(null)
    for (const name of ['HTTP', 'RESP', 'RLS', 'PEER']) {
      const at = (address: string) => ({ [`${name.toLowerCase()}.listener`]: address })
      for (const address of ['127.0.0.1:0', 'localhost:0', '[::1]:0', 'none'])
        expect(validationError({ set: at(address) })).toBe(null)
      for (const address of [':8081', '0.0.0.0:0', 'broker.example:8081', '127.example.com:1']) {
        expect(validationError({ set: at(address) })).toMatch(`listener ${name} accepts remote connections`)
        expect(validationError({ set: at(address), insecure: true })).toBe(null)
      }
    }
    const set = {
      listeners: 'SASL_SSL://:9092,SSL://:9093',
      'ssl.client.auth': 'required',
      'peer.secret': 'x',
    }
    expect(validationError({ set, peer: allInterfaces })).toBe(null)
    expect(validationError({ set: { ...set, 'ssl.client.auth': 'requested' } })).toMatch(
      /^listener SSL accepts remote connections/,
    )
  })

  it('omit the default HTTP listener if another listener uses its port', () => {
    expect(resolved({ listen: { host: '127.0.0.1', port: 9644 } })).not.toHaveProperty(['http.listener'])
    expect(resolved({ peer: { host: '', port: 9644 } })).not.toHaveProperty(['http.listener'])
  })

  it('use the data directory given by --set log.dir', () => {
    const settings = resolved({ set: { 'log.dir': '/d' } })
    expect(settings).toMatchObject({ 'log.dir': '/d' })
    expect(Object.keys(settings)).not.toContain('log.dirs')
  })

  it('give --set precedence over flags, and flags over the config file', () => {
    expect(resolved({ config: file })).toEqual({
      listeners: 'PLAINTEXT://a:1',
      'log.dirs': '/from/file',
      'num.partitions': '4',
      'http.listener': '127.0.0.1:9644',
      'peer.listener': '127.0.0.1:9192',
    })
    const commandLine = {
      config: file,
      data: '/d',
      listen: { host: '::1', port: 2 },
      advertise: { host: 'b', port: 3 },
      http: { host: '::1', port: 4 },
      peer: { host: '::1', port: 5 },
      join: { host: 'c', port: 6 },
      set: { 'num.partitions': '5' },
    }
    expect(resolved(commandLine)).toEqual({
      listeners: 'PLAINTEXT://[::1]:2',
      'advertised.listeners': 'PLAINTEXT://b:3',
      'http.listener': '[::1]:4',
      'peer.listener': '[::1]:5',
      'peer.join': 'c:6',
      'log.dirs': '/d',
      'num.partitions': '5',
    })
  })

  it('reject loopback listeners in a multi-host cluster and suggest a fix', () => {
    const validationError = (overrides: BrokerConfigFlags): unknown => {
      try {
        return buildBrokerOptions(
          resolveStartupSettings({
            peers: [{ host: 'mill.example', port: 9192 }],
            insecure: true,
            ...overrides,
          }),
        )
      } catch (error) {
        return (error as Error).message
      }
    }
    const peer = { host: '', port: 9192 }
    expect(validationError({})).toMatch(
      /cannot reach this broker's peer listener at 127\.0\.0\.1:9192: start this broker with --peer :9192$/,
    )
    expect(validationError({ peer })).toMatch(
      /cannot reach this broker at 127\.0\.0\.1:9092: start this broker with --listen :9092$/,
    )
    expect(validationError({ peer, advertise: { host: 'b', port: 1 } })).toBeInstanceOf(BrokerOptions)
    expect(validationError({ peer, listen: { host: '', port: 9092 } })).toBeInstanceOf(BrokerOptions)
    const twoListeners = {
      listeners: 'HOST://:9092,INSIDE://:19092',
      'advertised.listeners': 'HOST://127.0.0.1:9092,INSIDE://b:19092',
      'listener.security.protocol.map': 'HOST:PLAINTEXT,INSIDE:PLAINTEXT',
    }
    expect(validationError({ peer, set: twoListeners })).toBeInstanceOf(BrokerOptions)
  })

  describe('config file', () => {
    const fileWithKafkaSettings = join(testDirectory(), 'odd.properties')
    writeFileSync(
      fileWithKafkaSettings,
      '# ours\ninter.broker.protocol.version=3.9\n\nnum.partitions=4\nzookeeper.connect=z:2181\n',
    )

    it('ignores settings that only Kafka has, and warns with the file and line', async () => {
      const { io, running } = startFake(false, {
        isTerminal: false,
        overrides: { config: fileWithKafkaSettings },
      })
      await until(() => io.notes.length > 1)
      io.interrupt()
      await running
      const warnings = io.notes
        .map((line) => JSON.parse(line) as { level: string; msg: string; setting?: string })
        .filter(({ level }) => level === 'warn')
      expect(warnings).toMatchObject([
        {
          location: `${fileWithKafkaSettings}:2`,
          msg: expect.stringContaining('inter.broker.protocol.version'),
        },
        { location: `${fileWithKafkaSettings}:5`, msg: expect.stringContaining('zookeeper.connect') },
      ])
      expect(resolved({ config: fileWithKafkaSettings })).toMatchObject({ 'num.partitions': '4' })
    })

    it.each([
      ['authorizer.clas.name', 'authorizer.class.name'],
      ['Super.Users', 'super.users'],
      ['log_retention_hours', 'log.retention.hours'],
      ['listener.name.ssl.ssl.clint.auth', 'listener.name.ssl.ssl.client.auth'],
    ])('rejects the unknown setting %s with its line and the nearest name', (name, nearest) => {
      const config = join(testDirectory(), 'typo.properties')
      writeFileSync(config, `# ours\n${name}=1\n`)
      expect(() => buildBrokerOptions(resolveStartupSettings({ config }))).toThrow(
        `${config}:2: Unknown configuration ${name}; did you mean ${nearest}`,
      )
    })

    it('rejects a setting for a listener that does not exist, which would have no effect', () => {
      const build = (listener: string) => () =>
        buildBrokerOptions(
          resolveStartupSettings({
            set: {
              listeners: 'EXTERNAL://127.0.0.1:9093',
              'listener.security.protocol.map': 'EXTERNAL:PLAINTEXT,OTHER:SSL',
              'controller.listener.names': 'CONTROLLER',
              [`listener.name.${listener}.ssl.client.auth`]: 'required',
            },
          }),
        )
      for (const listener of ['extrnal', 'EXTERNAL', 'ssl'])
        expect(build(listener)).toThrow(
          `replace ${listener} with the lower-case name of a listener: external, other`,
        )
      for (const listener of ['external', 'other', 'controller', 'http'])
        expect(build(listener)).not.toThrow()
    })

    it.each([
      'listener.name.external.max.connections',
      'config.providers.file.class',
      'rsm.config.storage.root',
      'unstable.api.versions.enable',
    ])('ignores the Kafka setting %s', (name) => {
      const settings = resolveStartupSettings({ set: { [name]: '1' } })
      expect(settings.ignored).toMatchObject([{ location: '--set' }])
      expect(buildBrokerOptions(settings).configuredText(name)).toBeNull()
    })

    it('reports the file and line of an invalid value, unless it came from the command line', () => {
      const wrong = join(testDirectory(), 'wrong.properties')
      writeFileSync(wrong, 'num.partitions=x\nlisteners=\\\n  OTHER://a:1\nlog.dirs=/d\n')
      const validationError = (overrides: Partial<StartOptions>): string => {
        try {
          buildBrokerOptions(resolveStartupSettings({ config: wrong, ...overrides }))
          return ''
        } catch (error) {
          expect(error).toMatchObject({ exitCode: 2 })
          return (error as Error).message
        }
      }
      expect(validationError({})).toBe(
        `${wrong}:1: Invalid value x for configuration num.partitions: Not a number of type INT`,
      )
      expect(validationError({ set: { 'num.partitions': '1' } })).toBe(
        `${wrong}:2: listeners: listener.security.protocol.map has no protocol for OTHER; add an entry such as OTHER:SASL_SSL`,
      )
      expect(validationError({ set: { 'num.partitions': 'y' } })).toMatch(
        /^Invalid value y for configuration num/,
      )
    })
  })
})
