import type { AccessCheck, AccessDecision } from '../../../../sdk/javascript/src/client.ts'
import { api } from '../../lib/api.ts'
import { bindParameter, parameter, setParameters } from '../../lib/router.ts'
import { useQuery } from '../../lib/use-query.ts'
import { SelectField, TextField } from '../../ui/fields.tsx'
import { Empty, Loaded, Notice } from '../../ui/status.tsx'
import { NameField, ResourceFields } from './access-fields.tsx'
import { AclTable } from './acls.tsx'
import { GrantAccess } from './grant-access.tsx'
import { describePattern, OPERATIONS, RESOURCE_TYPES, storedName } from './rules.ts'

function explain({ allowed, reason }: AccessDecision): string {
  if (reason === 'super-user') return 'The user is in super.users, so ACLs do not apply.'
  if (reason === 'internal-topic') return 'No client can change an internal topic.'
  if (reason === 'protected-topic') return 'This internal topic requires an ACL with its exact name.'
  if (reason === 'acl') return allowed ? 'This ACL allows it.' : 'This ACL denies it. Deny overrides allow.'
  return allowed
    ? 'The resource has no ACLs, and allow.everyone.if.no.acl.found is set.'
    : 'No ACL of the user or its roles allows it.'
}

/** Shows whether a user may perform an operation, and which ACL decides. */
export function PermissionCheck() {
  const user = parameter('user')
  const host = parameter('host')
  const type = RESOURCE_TYPES.find((each) => each === parameter('type')) ?? 'topic'
  const operation = parameter('operation', OPERATIONS[type][0]) as AccessCheck['operation']
  const resource = { type, name: parameter('name') }
  const check = { operation, type, name: storedName(resource) }
  const body = { user, ...(host && { host }), checks: [check] }
  const isComplete = user !== '' && check.name !== ''
  const query = useQuery(
    isComplete ? [body] : null,
    (signal) => api.POST('/v1/access/checks', { body, signal }),
    { debounceMs: 150 },
  )
  const result = (decision: AccessDecision) => (
    <>
      <Notice
        tone={decision.allowed ? 'good' : 'warning'}
        title={`${decision.allowed ? 'Allowed' : 'Denied'}: ${operation} on ${describePattern(check)} for ${user}`}
        actions={
          !decision.allowed &&
          !decision.rule &&
          decision.reason !== 'internal-topic' && (
            <GrantAccess
              name={user}
              preset="custom"
              custom={{ resources: [resource], operations: [operation] }}
            />
          )
        }
      >
        <p>{explain(decision)}</p>
        {decision.denied_keys && (
          <p>The scope of these API keys denies it: {decision.denied_keys.join(', ')}.</p>
        )}
      </Notice>
      {decision.rule && <AclTable rules={[decision.rule]} />}
    </>
  )
  return (
    <>
      <div class="field-row">
        <NameField kind="User" {...bindParameter('user')} />
        <ResourceFields
          value={resource}
          onChange={(changed) =>
            setParameters({ ...changed, operation: changed.type === type ? operation : '' })
          }
        />
        <SelectField
          label="Operation"
          options={[...new Set([...OPERATIONS[type], operation])]}
          {...bindParameter('operation', operation)}
        />
        <TextField label="Client IP address" placeholder="Your address" {...bindParameter('host')} />
      </div>
      {isComplete ? (
        <Loaded query={query}>{({ results }) => result(results[0]!)}</Loaded>
      ) : (
        <Empty title="May this user do that?">
          <p>Enter a user and a resource to see the result and the ACL that decides it.</p>
        </Empty>
      )}
    </>
  )
}
