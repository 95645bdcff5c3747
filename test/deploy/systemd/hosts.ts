import { spawn } from 'node:child_process'
import { closeSync, existsSync, openSync, readFileSync } from 'node:fs'
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { type Outcome, type RunOptions, run, runUnchecked } from '../../support/runtime/child-process.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'
import { sleep } from '../../support/runtime/wait.ts'

const HOST_NAMES = ['operator', 'a.example', 'b.example', 'c.example', 'd.example'] as const
export type HostName = (typeof HOST_NAMES)[number]

const TIMEOUT_MS = 300_000

/** Calls `attempt` until it succeeds. After the timeout, rejects with its last error. */
export async function eventually<T>(attempt: () => Promise<T>, timeoutMs = 120_000): Promise<T> {
  const deadline = Date.now() + timeoutMs
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      if (Date.now() > deadline) throw error
      await sleep(500)
    }
  }
}

/** The last byte of a host's IP address. */
function numberOf(name: HostName): number {
  return 10 + HOST_NAMES.indexOf(name)
}

/** The directory of this process's cgroup in the version 2 hierarchy, which a hybrid machine has too. */
function ownCgroup(): string {
  const mountPoint = /^\S+ (\S+) cgroup2 /m.exec(readFileSync('/proc/mounts', 'utf8'))![1]!
  return join(mountPoint, /^0::(.*)$/m.exec(readFileSync('/proc/self/cgroup', 'utf8'))![1]!)
}

/** Kills all processes in a cgroup and below it, and deletes it. */
async function destroyCgroup(cgroup: string): Promise<void> {
  if (!existsSync(cgroup)) return
  await writeFile(join(cgroup, 'cgroup.kill'), '1')
  await eventually(() => run('find', [cgroup, '-depth', '-type', 'd', '-delete']))
}

/**
 * Containers that boot systemd, on a network of their own. All state is in one directory, so another process can
 * take the hosts over. Every namespace is held only by processes in one cgroup, and ends with them.
 */
export class Hosts {
  readonly #directory: string

  constructor(directory: string) {
    this.#directory = directory
  }

  /** Creates the network. `layers` are the read-only parts of each host's root, the topmost first. */
  async create(layers: readonly string[]): Promise<void> {
    // Every host mounts this directory at /mnt/backups, as it would a network file system.
    await mkdir(join(this.#directory, 'backups'), { recursive: true })
    const cgroup = join(ownCgroup(), `millrace-hosts-${basename(this.#directory)}`)
    await mkdir(cgroup)
    await writeFile(join(this.#directory, 'cgroup'), cgroup)
    await writeFile(join(this.#directory, 'layers'), layers.join(':'))
    const addresses = HOST_NAMES.map((name) => `10.0.0.${numberOf(name)} ${name}\n`)
    await writeFile(
      join(this.#directory, 'hosts'),
      `127.0.0.1 localhost\n${addresses.join('')}10.0.0.${numberOf('operator')} monitor.example\n`,
    )

    await mkdir(join(cgroup, 'switch'))
    const inside = 'ip link add switch up type bridge && echo $$ > switch && exec sleep infinity'
    this.#detach('switch', [
      '-c',
      `echo 0 > "$0" && exec unshare --net sh -c '${inside}'`,
      join(cgroup, 'switch/cgroup.procs'),
    ])
    await eventually(() => readFile(join(this.#directory, 'switch')), 10_000)
  }

  /** Boots a host, with the files that it had before, and waits until systemd has started its units. */
  async boot(name: HostName): Promise<void> {
    if (this.#isRunning(name)) throw new Error(`${name} is already running`)
    await destroyCgroup(this.#cgroupOf(name))
    await mkdir(this.#cgroupOf(name))
    await rm(join(this.#directory, name, 'pid'), { force: true })
    const script = join(packageRoot, 'test/deploy/systemd/boot.sh')
    const settings = [this.#read('layers'), this.#cgroupOf(name), this.#read('switch')]
    this.#detach(name, [script, 'start', this.#directory, name, String(numberOf(name)), ...settings])
    await eventually(async () => {
      const { stdout, stderr } = await this.runUnchecked(name, 'systemctl is-system-running --wait')
      if (!/^(running|degraded)$/m.test(stdout)) throw new Error(`${stdout}${stderr}`)
    }).catch((cause) => {
      throw new Error(`${name} did not boot: ${this.#read(`${name}.log`)}`, { cause })
    })
  }

  /** Stops a host's units in order, and waits until it is off. */
  async shutDown(name: HostName): Promise<void> {
    await this.runUnchecked(name, 'systemctl poweroff')
    await eventually(async () => {
      if (this.#isRunning(name)) throw new Error(`${name} did not shut down`)
    })
  }

  /**
   * Ends all processes of a host at once. The link goes down first, so peers see silence and no TCP reset. Unlike in
   * a real power loss, writes that were not flushed survive.
   */
  async cutPower(name: HostName): Promise<void> {
    if (this.#isRunning(name)) await this.run(name, 'ip link set eth0 down')
    await destroyCgroup(this.#cgroupOf(name))
  }

  /** The command line that runs a shell script on a host, as the user `admin` in its home directory or as root. */
  commandLine(name: HostName, script: string, user: 'admin' | 'root' = 'root'): [string, string[]] {
    if (!this.#isRunning(name)) throw new Error(`${name} is not running`)
    const home = user === 'root' ? '/root' : `/home/${user}`
    const enter = ['--target', this.#read(`${name}/pid`), '--all']
    const become = ['setpriv', '--reuid', user, '--regid', user, '--init-groups', '--reset-env']
    return ['nsenter', [...enter, ...become, 'env', '--chdir', home, 'bash', '-ec', script]]
  }

  /** Runs a shell script as root. Rejects with its output if it fails. */
  async run(name: HostName, script: string, options: RunOptions = {}): Promise<string> {
    return (await run(...this.commandLine(name, script), { timeoutMs: TIMEOUT_MS, ...options })).stdout
  }

  async runUnchecked(name: HostName, script: string): Promise<Outcome> {
    return await runUnchecked(...this.commandLine(name, script), { timeoutMs: TIMEOUT_MS })
  }

  /** Writes a file as root, and creates its directory. */
  async write(name: HostName, path: string, content: string | Buffer): Promise<void> {
    await this.run(name, `mkdir -p '${dirname(path)}'; cat > '${path}'`, { input: content })
  }

  /** Copies a file of the machine to the home directory of `admin`. */
  async copyIn(name: HostName, file: string): Promise<void> {
    await run(...this.commandLine(name, `cat > '${basename(file)}'`, 'admin'), {
      input: await readFile(file),
    })
  }

  /** Ends all hosts and deletes their files. */
  async destroy(): Promise<void> {
    if (!existsSync(join(this.#directory, 'cgroup'))) return
    await destroyCgroup(this.#read('cgroup'))
    await run('rm', ['-rf', '--one-file-system', this.#directory], { timeoutMs: TIMEOUT_MS })
  }

  /**
   * Whether systemd runs as the host's first process. Before that, the process still has the machine's root. After
   * the host's end, its PID may belong to any process.
   */
  #isRunning(name: HostName): boolean {
    try {
      const pid = this.#read(`${name}/pid`)
      const cgroup = `${basename(this.#read('cgroup'))}/${name}/boot-${pid}/init.scope\n`
      return readFileSync(`/proc/${pid}/cgroup`, 'utf8').includes(cgroup)
    } catch {
      return false
    }
  }

  #cgroupOf(name: HostName): string {
    return join(this.#read('cgroup'), name)
  }

  #read(file: string): string {
    return readFileSync(join(this.#directory, file), 'utf8').trim()
  }

  #detach(name: string, shellArguments: readonly string[]): void {
    const log = openSync(join(this.#directory, `${name}.log`), 'a')
    spawn('sh', shellArguments, { cwd: this.#directory, detached: true, stdio: ['ignore', log, log] }).unref()
    closeSync(log)
  }
}
