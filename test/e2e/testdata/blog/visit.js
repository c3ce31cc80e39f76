// Installs WordPress, logs in, and uploads a picture through its media page.
async () => {
  const post = (url, fields) => {
    const body = new FormData();
    Object.entries(fields).forEach(([name, value]) => body.append(name, value));
    return fetch(url, { method: "POST", body });
  };
  const login = { admin_password: "test", admin_password2: "test", pw_weak: "1" };
  await post("/wp-admin/install.php?step=2", { weblog_title: "Blog", user_name: "admin", admin_email: "admin@example.com", ...login });
  const page = await post("/wp-login.php", { log: "admin", pwd: "test", redirect_to: "/wp-admin/media-new.php" });
  const nonce = (await page.text()).match(/name="_wpnonce" value="(\w+)"/)?.[1];
  const canvas = new OffscreenCanvas(40, 30);
  canvas.getContext("2d").fillRect(0, 0, 20, 30);
  const picture = new File([await canvas.convertToBlob()], "cat.png");
  const upload = await post("/wp-admin/async-upload.php", { _wpnonce: nonce, post_id: "0", "async-upload": picture });
  return `${upload.status} ${await upload.text()}`;
}
