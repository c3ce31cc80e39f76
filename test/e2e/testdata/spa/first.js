export const title = `first view of ${BUILD}`;
