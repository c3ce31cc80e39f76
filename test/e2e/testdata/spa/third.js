export const title = `third view of ${BUILD}`;
