import { Child } from '../runtime/child-process.ts'
import { builtFile } from '../runtime/package-root.ts'

/** Starts `millrace outbox relay`. `http` lists the brokers, and `entry` is the script of another build. */
export function spawnRelay(databaseUrl: string, http: string, entry = builtFile('bin/millrace.cjs')): Child {
  const command = [process.execPath, entry, 'outbox', 'relay', '--metrics-listener', '127.0.0.1:0']
  // A relay retries forever, so it must not outlive this process.
  return new Child('setpriv', ['--pdeathsig=KILL', ...command], {
    environment: { DATABASE_URL: databaseUrl, MILLRACE_HTTP: http },
  })
}
