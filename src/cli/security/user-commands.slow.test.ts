import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { startSecureBroker } from '../../../test/support/brokers/secure-broker.ts'
import { jsonOf, runCli } from '../../../test/support/clients/run-cli.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'

describe('millrace user', () => {
  let broker: MemoryBroker
  beforeAll(async () => {
    broker = await MemoryBroker.start()
  })
  afterAll(() => broker.stop())
  const cli = (args: string, input: readonly string[] = [], isTyped = false) =>
    runCli(broker.port, `user ${args}`, { input, isTyped })

  it('adds users, lists them, changes their passwords and deletes them', async () => {
    expect((await cli('list')).notes).toEqual(['no users'])
    const added = await cli('add bob', ['sec', 'ret\nmore'])
    expect([added.exitCode, added.notes]).toEqual([0, ['created user bob']])
    await cli('add alice', ['secret'])
    expect((await cli('list')).lines).toEqual([
      'USER   MECHANISMS',
      'alice  SCRAM-SHA-256, SCRAM-SHA-512',
      'bob    SCRAM-SHA-256, SCRAM-SHA-512',
    ])
    expect((await cli('passwd bob', ['other'])).notes).toEqual(['changed the password of user bob'])
    expect((await cli('delete alice bob')).notes).toEqual(['deleted user alice', 'deleted user bob'])
    expect((await cli('list --json')).lines).toEqual([])
  })

  it('prompts twice for the password and rejects a mismatch', async () => {
    const wrong = await cli('add carol', ['one', 'two'], true)
    expect([wrong.exitCode, wrong.notes]).toEqual([
      2,
      ['Password: ', 'Confirm password: ', 'error: the passwords do not match; nothing was changed'],
    ])
    expect((await cli('add carol --json', ['one', 'one'], true)).lines).toEqual([
      '{"user":"carol","created":true}',
    ])
    const iterations = { 'SCRAM-SHA-256': 4096, 'SCRAM-SHA-512': 4096 }
    expect(jsonOf(await cli('list --json'))).toEqual([
      { name: 'carol', mechanisms: Object.keys(iterations), iterations },
    ])
    expect((await cli('describe carol --json')).out).toBe((await cli('list --json')).out)
    expect((await cli('describe car')).exitCode).toBe(3)
    await cli('delete carol')
  })

  it('reads the password from a file', async () => {
    const directory = testDirectory()
    writeFileSync(`${directory}/password`, 'secret\n')
    expect((await cli(`add dave --password-file ${directory}/password`)).exitCode).toBe(0)
    const missing = await cli(`passwd dave --password-file ${directory}/none`)
    expect([missing.exitCode, missing.notes.join()]).toEqual([
      2,
      expect.stringContaining(`file not found: ${directory}/none`),
    ])
    await cli('delete dave')
  })

  it('reports duplicate users, unknown users and empty passwords', async () => {
    await cli('add erin', ['secret'])
    expect((await cli('add erin', ['x'])).notes).toEqual([
      "error: user erin already exists; use 'millrace user passwd' to change the password",
    ])
    const unknown = await cli('passwd eric', ['x'])
    expect(unknown.exitCode).toBe(3)
    expect(unknown.notes.join()).toContain('did you mean erin?')
    expect((await cli('delete nobody erin')).exitCode).toBe(3)
    expect((await cli('add frank', ['\n'])).notes).toEqual(['error: the password must not be empty'])
    expect((await cli('list')).notes).toEqual(['no users'])
  })
})

describe('millrace user --files', () => {
  const security = join(testDirectory(), 'security')
  let broker: MemoryBroker
  beforeAll(async () => {
    broker = await startSecureBroker(security)
  })
  afterAll(() => broker.stop())
  const cliAs = (config: string, args: string) => runCli(broker.port, `${args} --command-config ${config}`)
  const admin = (args: string) => cliAs(join(security, 'client.properties'), args)

  it('writes client config files for a new user with mode 600', async () => {
    const directory = join(testDirectory(), 'bob')
    const added = await admin(`user create bob --files ${directory}`)
    expect([added.exitCode, added.notes]).toEqual([0, ['created user bob']])
    const names = ['ca.pem', 'client.properties', 'curl.conf', 'kafkajs.mjs', 'kcat.conf', 'redis-cli.sh']
    expect(added.lines.sort()).toEqual(names.map((name) => join(directory, name)))
    expect(readdirSync(directory).sort()).toEqual(['.gitignore', ...names])
    for (const path of added.lines) expect(statSync(path).mode & 0o777).toBe(0o600)
    expect(readFileSync(join(directory, 'ca.pem'))).toEqual(readFileSync(join(security, 'ca.pem')))
    const asBob = await cliAs(join(directory, 'client.properties'), 'user list')
    expect(asBob.notes.join()).toContain('CLUSTER_AUTHORIZATION_FAILED')
  })

  it("copies http.url from the administrator's settings", async () => {
    const config = join(testDirectory(), 'admin.properties')
    const directory = join(testDirectory(), 'gina')
    const line = 'http.url=https://broker.example:8443'
    writeFileSync(config, `${readFileSync(join(security, 'client.properties'), 'utf8')}${line}\n`)
    await cliAs(config, `user create gina --files ${directory}`)
    expect(readFileSync(join(directory, 'client.properties'), 'utf8').split('\n')).toContain(line)
  })

  it('reports a missing ACL as denied access, not as a missing topic', async () => {
    const directory = join(testDirectory(), 'frank')
    await admin(`user create frank --files ${directory}`)
    const config = join(directory, 'client.properties')
    const { notes } = await runCli(broker.port, `produce jobs --command-config ${config}`, { input: ['x\n'] })
    expect(notes.at(-1)).toContain('cannot access topic jobs: the user is not authorized')
  })

  it('neither overwrites a file nor adds the user if a file already exists', async () => {
    const directory = testDirectory()
    writeFileSync(join(directory, 'kcat.conf'), 'mine')
    const rejected = await admin(`user create carol --files ${directory}`)
    expect([rejected.exitCode, rejected.notes.join()]).toEqual([
      1,
      expect.stringContaining('kcat.conf already exists and will not be overwritten'),
    ])
    expect(readdirSync(directory)).toEqual(['kcat.conf'])
    expect((await admin('user list')).out).not.toContain('carol')
  })

  it('also works with user passwd', async () => {
    const first = join(testDirectory(), 'dave')
    const second = join(testDirectory(), 'dave')
    await admin(`user create dave --files ${first}`)
    const changed = await admin(`user passwd dave --files ${second} --json`)
    expect(jsonOf(changed)).toEqual([{ user: 'dave', changed: true, files: expect.any(Array) }])
    expect((await cliAs(join(first, 'client.properties'), 'topic list')).notes.join()).toContain(
      'cannot authenticate as dave',
    )
    expect((await cliAs(join(second, 'client.properties'), 'topic list')).exitCode).toBe(0)
  })

  it.each([
    ['user create erin --files DIR --password-file p', 'cannot be used with option'],
    ["user create 'er in' --files DIR", 'a name can contain only letters'],
  ])('rejects "%s"', async (args, text) => {
    const directory = join(testDirectory(), 'none')
    const rejected = await admin(args.replaceAll('DIR', directory))
    expect(rejected.exitCode).toBe(2)
    expect(rejected.notes.join()).toContain(text)
    expect(existsSync(directory)).toBe(false)
  })

  it('requires SASL_SSL', async () => {
    const open = await MemoryBroker.start()
    try {
      const rejected = await runCli(open.port, `user create erin --files ${join(testDirectory(), 'erin')}`)
      expect([rejected.exitCode, rejected.notes.join()]).toEqual([
        2,
        expect.stringContaining('--files requires a --command-config file with security.protocol=SASL_SSL'),
      ])
    } finally {
      await open.stop()
    }
  })
})
