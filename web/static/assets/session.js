// The current user: name, role (admin, editor or viewer), projects if limited to some, and info about the brain.
/** @type {Partial<API.LoginSession> & { info: API.Info, notice?: string }} */
export const session = { name: '', role: 'viewer', info: null };
export const mayChange = () => session.role !== 'viewer'; // apps, tasks and volumes
// fullName adds the user's project to the name of a new app, unless the user has access to the default one.
export const fullName = (name) =>
  name && !name.includes('.') && session.projects && !session.projects.includes('default')
    ? name + '.' + session.projects[0]
    : name;
export const isAdmin = () => session.role === 'admin'; // may change the cluster

const isPattern = (project) => /[*?[]/.test(project);

// ownProject returns the first project that the user is limited to, other than patterns.
export const ownProject = () => session.projects?.find((p) => !isPattern(p));

// mayBegin reports whether the user may have access to a project that doesn't exist yet.
export const mayBegin = (project) => session.projects?.some((p) => p === project || isPattern(p)) ?? true;
