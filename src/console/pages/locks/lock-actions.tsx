import { parseDuration } from '../../../base/units.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { navigate } from '../../lib/router.ts'
import { Action } from '../../ui/action.tsx'
import { TextField } from '../../ui/fields.tsx'

/** The button that acquires a lock. `name` fills in the form. */
export function AcquireLock({ name = '' }) {
  return (
    <Action
      label="Acquire lock"
      variant="primary"
      permission={name ? ['write', 'lock', name] : ['write', 'lock']}
      initial={{ name, owner: '', ttl: '5m', limit: '1' }}
      fields={({ bind }) => (
        <>
          <TextField label="Name" required {...bind('name')} />
          <TextField label="Owner" hint="Other clients see this name." {...bind('owner')} />
          <div class="field-row">
            <TextField label="Lease" required hint="The lock expires after this time." {...bind('ttl')} />
            <TextField
              label="Holder limit"
              type="number"
              required
              hint="Above 1, the lock is a semaphore."
              {...bind('limit')}
            />
          </div>
        </>
      )}
      command={({ name, ...options }) => cliCommand('lock acquire', [name], options)}
      submit={({ name, owner, ttl, limit }, header) =>
        api.PUT('/v1/locks/{name}', {
          params: { path: { name }, header },
          body: { owner, ttl_ms: parseDuration(ttl), limit: Number(limit) },
        })
      }
      success="Lock acquired"
      onDone={({ name }) => navigate(['locks', name])}
    />
  )
}

/** The buttons that renew and release one holder's lease. */
export function HolderActions({ name, token }: { readonly name: string; readonly token: number }) {
  return (
    <>
      <Action
        label="Renew"
        title={`Renew ${name}`}
        description="Restarts the lease. The fencing token stays the same."
        permission={['write', 'lock', name]}
        command={() => cliCommand('lock renew', [name, token])}
        submit={(_, header) =>
          api.POST('/v1/locks/{name}/renew', { params: { path: { name }, header }, body: { token } })
        }
        success="Lease renewed"
      />
      <Action
        label="Release"
        title={`Release ${name}`}
        variant="danger"
        description="Another client can then acquire the lock, even if this holder is still running."
        permission={['write', 'lock', name]}
        command={() => cliCommand('lock release', [name, token])}
        submit={(_, header) =>
          api.DELETE('/v1/locks/{name}', { params: { path: { name }, query: { token }, header } })
        }
        success="Lock released"
      />
    </>
  )
}
